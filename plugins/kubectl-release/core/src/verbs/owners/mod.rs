//! `owners`: who owns the fields of any object, live or from a file.

pub mod args;
mod blame;
mod discover;
mod field;
mod load;
mod loan;
mod object;
mod summary;

use belay_ownership::ExpectedOwner;
use serde_json::{Value, json};

pub(crate) use self::discover::{ServedKind, discover};
pub use self::summary::{guess_tool, summarize_fields};
use self::{args::OwnersArgs, object::OwnedObject};
use crate::{
    Error, Exit, Session,
    print::{self, Line, Paint},
};

pub(crate) async fn run(args: &OwnersArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    if args.blame && args.output.machine_format().is_some() {
        return Err(Error::usage("--blame cannot be used with -o; use --path instead"));
    }
    let expected = args.expect.as_deref().map(parse_expected_owner).transpose()?;
    let objects = load::load_objects(args, session).await?;

    let mut exit = Exit::Done;
    let mut reports = Vec::new();
    for (index, object) in objects.iter().enumerate() {
        for warning in object.warnings() {
            session.out.print_note(Line::styled(Paint::Warn, "warning: ").plain(warning))?;
        }
        if args.output.machine_format().is_none() && index > 0 {
            session.out.print_line("")?;
        }

        if args.blame {
            blame::print(object, args, session)?;
            continue;
        }
        let Some(path) = &args.path else {
            match args.output.machine_format() {
                Some(_) => reports.push(summary::build_report(object)),
                None => summary::print(object, args, session)?,
            }
            continue;
        };

        let answers = field::look_up(object, path)?;
        if args.output.machine_format().is_some() {
            reports.push(field::build_report(object, &answers));
        } else {
            let autoscaler = load::find_unrecorded_autoscaler(object, &answers, session).await;
            field::print(object, &answers, autoscaler.as_ref(), args, session)?;
        }
        if let Some(expected) = &expected
            && !field::check_expected_owner(object, &answers, expected, session)?
        {
            exit = Exit::Bad;
        }
    }

    if let Some(format) = args.output.machine_format() {
        let names: Vec<String> = objects.iter().map(OwnedObject::name).collect();
        // As in kubectl, one object is printed by itself, and any other number as a List.
        let value = match <[Value; 1]>::try_from(reports) {
            Ok([only]) => only,
            Err(items) => json!({ "apiVersion": "v1", "kind": "List", "items": items }),
        };
        print::object::print(&value, &names, format, session.out)?;
    }
    Ok(exit)
}

/// Parses `MANAGER` or `MANAGER/Apply`. The name of a manager may contain slashes too.
fn parse_expected_owner(text: &str) -> Result<ExpectedOwner, Error> {
    let owner = if let Some((manager, suffix)) = text.rsplit_once('/')
        && let Ok(operation) = suffix.parse()
    {
        ExpectedOwner { manager: manager.to_owned(), operation: Some(operation) }
    } else {
        ExpectedOwner { manager: text.to_owned(), operation: None }
    };

    if owner.manager.is_empty() {
        return Err(Error::usage("--expect needs a manager: MANAGER or MANAGER/Apply"));
    }
    Ok(owner)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("helm", "helm", None)]
    #[case("helm/Apply", "helm", Some(belay_ownership::Operation::Apply))]
    #[case("a/b", "a/b", None)]
    #[case("a/b/Update", "a/b", Some(belay_ownership::Operation::Update))]
    fn an_expected_owner_is_split_into_manager_and_operation(
        #[case] text: &str,
        #[case] manager: &str,
        #[case] operation: Option<belay_ownership::Operation>,
    ) {
        let owner = parse_expected_owner(text).unwrap();
        assert_eq!((owner.manager.as_str(), owner.operation), (manager, operation));
    }
}
