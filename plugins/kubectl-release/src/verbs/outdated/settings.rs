//! Prints the settings with which Belay starts to follow one workload.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, shell::quote};
use belay_render_rules::review::describe_kind_limit;

use crate::{
    Console, Error,
    connect::Cluster,
    facts::outdated::{ImageUse, Question, Support},
};

/// `uses` are the workload's images, of which the first is the main one.
pub(super) fn print(
    uses: &[ImageUse],
    prefix: &AnnotationPrefix,
    cluster: &Cluster,
    out: &mut Console,
) -> Result<(), Error> {
    let Some(used) = uses.iter().find(|used| used.support.is_set_up()).or(uses.first()) else {
        return Ok(());
    };
    let workload = used.workload();
    let settings = used.question.as_ref().map(Question::suggested_settings).unwrap_or_default();

    out.print_line("")?;
    match &used.support {
        Support::Impossible(why) => {
            return Ok(out.print_line(format!("Belay cannot update {workload} ({why})."))?);
        }
        Support::Followed => {
            let status = cluster.kubectl("release status");
            return Ok(out.print_line(format!("Belay already follows {workload}. See `{status}`"))?);
        }
        Support::Possible | Support::Observed if settings.is_empty() => {
            return Ok(out.print_line(format!(
                "To let Belay follow {workload}, give its image a version or a tag such as main."
            ))?);
        }
        Support::Possible | Support::Observed => {}
    }

    // These lines are written as they are, because wrapping them would break a paste.
    if used.support == Support::Possible {
        let mut words = vec![format!("{}=observe", prefix.key(AnnotationKey::Mode))];
        words.extend(settings.iter().map(|(key, value)| format!("{key}={}", quote(value))));
        let command = cluster.kubectl(format!("annotate {workload} {}", words.join(" ")));
        out.print_line("To let the operator report new versions without deploying them, run:")?;
        out.write_raw(&format!("\n{command}\n\n"))?;
    }
    out.print_line(
        "To let it deploy them, add these values, and upgrade with --post-renderer belay:",
    )?;
    out.write_raw("\npodAnnotations:\n")?;
    for (key, value) in &settings {
        out.write_raw(&format!("  {key}: \"{value}\"\n"))?;
    }

    if used.support == Support::Observed {
        let command =
            cluster.kubectl(format!("annotate {workload} {}-", prefix.key(AnnotationKey::Mode)));
        out.print_lines(["", &format!("Then end the mode observe with `{command}`")])?;
    }
    out.print_notes(describe_kind_limit(used.kind.as_str()).map(|limit| format!("note: {limit}")))?;
    if uses.len() > 1 {
        out.print_note(format!(
            "note: these settings are for the container {}. -o yaml shows those for the other images",
            used.container
        ))?;
    }
    Ok(())
}
