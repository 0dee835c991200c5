//! Cuts the spec of a Job out of a chart's template, so that a migration can run the same.
//!
//! The rendered Job would be easier to copy, but any of its values may be a password, and it would
//! not follow later values. This module does not run templates. It keeps the text of the spec and
//! the variables that the text may use, and gives up on a template that it cannot take apart.

use std::ops::Range;

/// The code between `{{` and `}}`.
struct Action<'t> {
    place: Range<usize>,
    /// It includes the braces.
    text: &'t str,
    role: Role,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Opens(BlockKind),
    Else,
    End,
    /// It sets a variable, or decides which variables a loop sets.
    Sets,
    Comment,
    Prints,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BlockKind {
    /// An `if` that only decides whether the chart has the Job.
    Condition,
    /// A `with`, or an `if` that declares a variable.
    Scope,
    Loop,
    Definition,
}

/// A block that begins before the spec, with those of its actions that print nothing.
struct Block<'t> {
    kind: BlockKind,
    actions: Vec<&'t str>,
    /// Where its last branch begins among the actions.
    branch: usize,
    sets_variable: bool,
}

/// Returns the lines of a template that renders only the `spec:` of the one Job in `template`.
pub(super) fn cut_out_spec(template: &str) -> Option<Vec<String>> {
    let actions = find_actions(template)?;
    let yaml = blank_out(template, &actions)?;
    let spec = find_spec(&yaml)?;

    let (before, rest) =
        actions.split_at(actions.partition_point(|action| action.is_before(spec.start)));
    let within = &rest[..rest.partition_point(|action| action.is_before(spec.end))];
    let end = find_end(within).unwrap_or(spec.end);

    let has_more_text = yaml.get(end..spec.end)?.lines().any(has_content);
    let prints_more =
        within.iter().any(|action| !action.is_before(end) && action.role == Role::Prints);
    if has_more_text || prints_more {
        return None;
    }

    let (variables, open_blocks) = collect_variables(before)?;
    let mut lines: Vec<_> = variables.into_iter().flat_map(str::lines).collect();
    lines.extend(template.get(spec.start..end)?.trim_end().lines());
    lines.extend(std::iter::repeat_n("{{- end }}", open_blocks));
    Some(lines.into_iter().map(str::to_owned).collect())
}

impl Action<'_> {
    fn is_before(&self, offset: usize) -> bool {
        self.place.start < offset
    }
}

fn find_actions(template: &str) -> Option<Vec<Action<'_>>> {
    let mut actions = Vec::new();
    let mut offset = 0;
    while let Some(distance) = template[offset..].find("{{") {
        let start = offset + distance;
        let rest = &template[start..];
        let code = rest[2..].trim_start_matches('-').trim_start();

        // A comment may contain braces.
        let skipped = if code.starts_with("/*") { rest.find("*/")? } else { 0 };
        offset = start + skipped + rest[skipped..].find("}}")? + 2;

        let text = &template[start..offset];
        actions.push(Action { place: start..offset, text, role: role_of(text) });
    }
    Some(actions)
}

fn role_of(action: &str) -> Role {
    let code = action.trim_start_matches(['{', '-']).trim_start();
    let is_in_word = |letter: char| letter.is_alphanumeric() || "$_".contains(letter);
    let (word, rest) = code.split_at(code.find(|letter| !is_in_word(letter)).unwrap_or(code.len()));
    let rest = rest.trim_start();

    match word {
        "if" if !rest.contains(":=") => Role::Opens(BlockKind::Condition),
        "if" | "with" => Role::Opens(BlockKind::Scope),
        "range" => Role::Opens(BlockKind::Loop),
        "define" | "block" => Role::Opens(BlockKind::Definition),
        "else" => Role::Else,
        "end" => Role::End,
        "break" | "continue" => Role::Sets,
        _ if word.starts_with('$') && (rest.starts_with(":=") || rest.starts_with('=')) => {
            Role::Sets
        }
        _ if code.starts_with("/*") => Role::Comment,
        _ => Role::Prints,
    }
}

/// Replaces the actions by spaces, so that all other text keeps its offset.
fn blank_out(template: &str, actions: &[Action<'_>]) -> Option<String> {
    let mut bytes = template.as_bytes().to_vec();
    for action in actions {
        bytes.get_mut(action.place.clone())?.fill(b' ');
    }
    String::from_utf8(bytes).ok()
}

fn has_content(line: &str) -> bool {
    let line = line.trim_start();
    !line.is_empty() && !line.starts_with('#')
}

/// Finds the key `spec` of the only Job, up to the next key or document.
fn find_spec(yaml: &str) -> Option<Range<usize>> {
    let mut keys = Vec::new();
    let mut offset = 0;
    for line in yaml.split_inclusive('\n') {
        if has_content(line) && !line.starts_with(char::is_whitespace) {
            keys.push((offset, line));
        }
        offset += line.len();
    }

    let is_job = |line: &str| {
        let kind = line.strip_prefix("kind:").and_then(|rest| rest.split_whitespace().next());
        kind.is_some_and(|kind| kind.trim_matches(['"', '\'']) == "Job")
    };
    let documents = keys.split(|(_, line)| line.starts_with("---"));
    let job = only(documents.filter(|keys| keys.iter().any(|(_, line)| is_job(line))))?;
    let (start, _) = *only(job.iter().filter(|(_, line)| line.starts_with("spec:")))?;

    let next = keys.iter().map(|(offset, _)| *offset).find(|offset| *offset > start);
    Some(start..next.unwrap_or(yaml.len()))
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    let first = items.next()?;
    items.next().is_none().then_some(first)
}

/// Finds the first action that belongs to a block around the Job, or to what follows the Job.
fn find_end(actions: &[Action<'_>]) -> Option<usize> {
    let mut open = Vec::new();
    for action in actions {
        match action.role {
            Role::Opens(BlockKind::Definition) => {
                return Some(*open.first().unwrap_or(&action.place.start));
            }
            Role::Else | Role::End if open.is_empty() => return Some(action.place.start),
            Role::Opens(_) => open.push(action.place.start),
            Role::End => open.truncate(open.len() - 1),
            Role::Else | Role::Sets | Role::Comment | Role::Prints => {}
        }
    }
    open.first().copied()
}

/// Returns the actions that give the spec its variables and its dot, and how many blocks they leave
/// open. A condition around the Job is left out, because the migration must exist in any case.
fn collect_variables<'t>(actions: &[Action<'t>]) -> Option<(Vec<&'t str>, usize)> {
    let block = |kind, actions: Vec<_>| Block {
        kind,
        branch: actions.len(),
        actions,
        sets_variable: false,
    };
    let mut blocks = vec![block(BlockKind::Condition, Vec::new())];

    for Action { text, role, .. } in actions {
        match role {
            Role::Opens(kind) => blocks.push(block(*kind, vec![*text])),
            Role::Else => {
                let current = blocks.last_mut()?;
                current.actions.push(text);
                current.branch = current.actions.len();
            }
            Role::Sets => {
                let current = blocks.last_mut()?;
                current.actions.push(text);
                current.sets_variable = true;
            }
            Role::End => {
                let closed = blocks.pop()?;
                let current = blocks.last_mut()?;
                if closed.sets_variable && closed.kind != BlockKind::Definition {
                    current.actions.extend(closed.actions);
                    current.actions.push(text);
                    current.sets_variable = true;
                }
            }
            Role::Comment | Role::Prints => {}
        }
    }

    let mut kept = Vec::new();
    let mut open_blocks = 0;
    for Block { kind, actions, branch, .. } in blocks {
        match kind {
            BlockKind::Condition => kept.extend(actions.into_iter().skip(branch)),
            BlockKind::Scope => {
                kept.extend(actions);
                open_blocks += 1;
            }
            BlockKind::Loop | BlockKind::Definition => return None,
        }
    }
    Some((kept, open_blocks))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// `|` stands for the end of a line.
    #[rstest]
    #[case::plain(
        "kind: Job|metadata: {}|spec:|  a: {{ .Values.a }}|",
        "spec:|  a: {{ .Values.a }}"
    )]
    #[case::windows("kind: \"Job\"\r|spec:\r|  a: ü\r|", "spec:|  a: ü")]
    #[case::a_key_after_it("spec:|  a: b|kind: Job|metadata: {}", "spec:|  a: b")]
    #[case::a_condition(
        "{{- if .Values.on }}|kind: Job|spec:|{{- with .Values.a }}|  a: b|{{- end }}|{{- end }}",
        "spec:|{{- with .Values.a }}|  a: b|{{- end }}"
    )]
    #[case::the_second_branch(
        "{{ if .a }}{{ $x := 1 }}{{ else }}{{ $x := 2 }}|kind: Job|spec: {{ $x }}|{{ end }}",
        "{{ $x := 2 }}|spec: {{ $x }}"
    )]
    #[case::other_documents(
        "kind: Secret|spec: a|---|kind: Job|spec: b|{{ if .c }}|---|kind: Pod|spec: c|{{ end }}",
        "spec: b"
    )]
    #[case::variables(
        "{{/* {{ if }} */}}{{ $a := 1 }}{{ if .b }}{{ $a = 2 }}{{ end }}|kind: Job|metadata:|\
         {{ with .c }}  name: {{ . }}{{ end }}|spec: {{ $a }}",
        "{{ $a := 1 }}|{{ if .b }}|{{ $a = 2 }}|{{ end }}|spec: {{ $a }}"
    )]
    #[case::another_dot(
        "{{ with .Values.job }}|kind: Job|spec: {{ .a }}|{{ end }}",
        "{{ with .Values.job }}|spec: {{ .a }}|{{- end }}"
    )]
    #[case::a_loop("{{ range .Values.jobs }}|---|kind: Job|spec: a|{{ end }}", "")]
    #[case::two_jobs("kind: Job|spec: a|---|kind: Job|spec: b", "")]
    #[case::two_specs("kind: Job|{{ if .a }}|spec: a|{{ else }}|spec: b|{{ end }}", "")]
    #[case::a_block_ends_within_it("{{ if .a }}|kind: Job|spec:|  a: b|{{ end }}|  c: d", "")]
    #[case::from_a_library("{{ include \"common.job\" . }}", "")]
    #[case::unclosed("kind: Job|spec: {{ .a", "")]
    #[case::one_end_too_many("{{ end }}|kind: Job|spec: a", "")]
    fn the_spec_keeps_its_variables_or_is_not_cut_out(
        #[case] template: &str,
        #[case] expected: &str,
    ) {
        let lines = cut_out_spec(&template.replace('|', "\n"));
        assert_eq!(lines.unwrap_or_default().join("|"), expected);
    }
}
