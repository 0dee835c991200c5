//! kubectl's `-o jsonpath`: text with actions in braces. A test compares it with the real kubectl.
//!
//! It supports fields (`.a.b`, `['a']`, and `\.` for a dot in a name), `[0]`, `[-1]`, slices with
//! a step, unions, `*`, `..`, the filters `?(@.a=="b")` and `?(@.a)`, `{range …}…{end}`, quoted
//! text, `@` and `$`. A missing field prints nothing, and an index out of range is an error. An
//! object's members are sorted by key, where kubectl's order is random.

mod evaluate;
mod parse;

use serde_json::Value;

pub use self::{evaluate::EvaluationError, parse::ParseError};

/// A parsed template.
#[derive(Debug, Clone, PartialEq)]
pub struct Template(Vec<Part>);

#[derive(Debug, Clone, PartialEq)]
enum Part {
    Text(String),
    Action(Vec<Node>),
    /// Repeats the inner parts for each value that the nodes select.
    Range(Vec<Node>, Vec<Self>),
}

/// One step of an action. It maps a list of values to another.
#[derive(Debug, Clone, PartialEq)]
enum Node {
    Field(String),
    Slice {
        start: Option<i64>,
        end: SliceEnd,
        step: Option<i64>,
    },
    Union(Vec<Vec<Self>>),
    Wildcard,
    Descend,
    Filter {
        left: Vec<Self>,
        /// What to compare with. Without it, the filter tests whether `left` selects anything.
        comparison: Option<Comparison>,
    },
    /// Quoted text, which replaces all values.
    Text(Value),
    /// A number or a boolean, which replaces each value.
    Literal(Value),
    /// An unknown identifier. It is an error only when evaluated.
    Unknown(String),
}

/// What follows the left side of a filter, such as `=="web"`.
#[derive(Debug, Clone, PartialEq)]
struct Comparison {
    operator: Operator,
    right: Vec<Node>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operator {
    Less,
    Greater,
    Equal,
    NotEqual,
    LessOrEqual,
    GreaterOrEqual,
}

/// Where a slice ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SliceEnd {
    /// After the first item: the slice is a single index.
    Index,
    /// At the end of the list.
    Open,
    /// Before this index.
    Before(i64),
}

impl Template {
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        parse::parse_template(text).map(Self)
    }

    pub fn evaluate(&self, value: &Value) -> Result<String, EvaluationError> {
        let mut text = String::new();
        evaluate::append_output(&self.0, value, &mut text)?;
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn value() -> Value {
        json!({
            "kind": "List",
            "metadata": {"annotations": {"belay.dev/repo": "acme/web", "it's": "<x>"}},
            "items": [
                {"metadata": {"name": "web"}, "status": {"active": "web-1", "n": 3, "ok": true,
                    "conditions": [{"type": "Ready", "reason": "Ready"},
                        {"type": "Stalled", "reason": "TugOfWar"}]}},
                {"metadata": {"name": "api"}, "status": {"n": 4}},
            ],
        })
    }

    #[rstest]
    #[case("{.kind}", "List")]
    #[case("kind", "kind")]
    #[case("{$.kind}", "List")]
    #[case("{.items[*].metadata.name}", "web api")]
    #[case("{.items[-1].metadata.name}", "api")]
    #[case("{.items[-2].metadata.name}", "web")]
    #[case("{.items[0:1].metadata.name}", "web")]
    #[case("{.items[::2].metadata.name}", "web")]
    #[case("{.items[1,0].metadata.name}", "api web")]
    #[case("{.items[0]['metadata']['name']}", "web")]
    #[case("{..name}", "web api")]
    #[case("{.metadata.annotations.belay\\.dev/repo}", "acme/web")]
    #[case("{.metadata.annotations['belay\\.dev/repo']}", "acme/web")]
    #[case("{.metadata.annotations['belay.dev/repo']}", "")]
    #[case(
        "{.metadata.annotations}",
        "{\"belay.dev/repo\":\"acme/web\",\"it's\":\"\\u003cx\\u003e\"}"
    )]
    #[case("{.items[?(@.status.n==4)].metadata.name}", "api")]
    #[case("{.items[?(@.status.n<4)].metadata.name}", "web")]
    #[case("{.items[?(@.status.n>=3)].metadata.name}", "web api")]
    #[case("{.items[?(@.status.active)].metadata.name}", "web")]
    #[case("{.items[?(@.status.ok==true)].metadata.name}", "web")]
    #[case("{.items[?(@.metadata.name==\"web\")].status.active}", "web-1")]
    #[case("{.items[0].status.conditions[?(@.type==\"Stalled\")].reason}", "TugOfWar")]
    #[case("{range .items[*]}{.metadata.name}={.status.active}{\"\\n\"}{end}", "web=web-1\napi=\n")]
    #[case("{range .items}[{.metadata.name}]{end}", "[]")]
    #[case("{range .items[*]}{.metadata.name} ", "web api  ")]
    #[case("{range .none[*]}x{end}y", "y")]
    #[case("{.nothing.at.all}", "")]
    #[case("{.items[0].metadata}", "{\"name\":\"web\"}")]
    #[case("a {'{'} b", "a { b")]
    fn a_template_prints_what_kubectl_prints(#[case] template: &str, #[case] expected: &str) {
        assert_eq!(Template::parse(template).unwrap().evaluate(&value()).unwrap(), expected);
    }

    #[rstest]
    #[case("{.a")]
    #[case("{end}")]
    #[case("{.a[0}")]
    #[case("{.a[x]}")]
    #[case("{....a}")]
    #[case("{\"\\q\"}")]
    #[case("{?}")]
    fn malformed_template_is_refused(#[case] template: &str) {
        Template::parse(template).unwrap_err();
    }

    #[rstest]
    #[case("{.items[2]}")]
    #[case("{.items[-3]}")]
    #[case("{.kind[0]}")]
    #[case("{.items[?(@.status.n==\"4\")]}")]
    #[case("{.kind[?(@.a)]}")]
    #[case("{kind}")]
    fn template_that_does_not_fit_the_value_is_an_error(#[case] template: &str) {
        Template::parse(template).unwrap().evaluate(&value()).unwrap_err();
    }

    proptest::proptest! {
        #[test]
        fn no_template_causes_a_panic(template in "[{}.\\[\\]@$?()*'\"a-c0-9 :,<!\\\\=+-]{0,24}") {
            if let Ok(template) = Template::parse(&template) {
                let _ = template.evaluate(&value());
            }
        }
    }
}
