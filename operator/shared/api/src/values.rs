//! Enums whose values each have a spelling and a description.
//!
//! A reason or a gate appears in JSON, in a CRD's schema, in the plugin's output and in the
//! reference. The macros here derive all of these from one declaration, so that they cannot differ.

use std::{fmt, marker::PhantomData, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::NextStep;

/// An enum whose values each have a spelling and a description.
pub trait NamedValue: Copy + Eq + fmt::Display + FromStr<Err = UnknownValue> + 'static {
    /// The name of this type in errors, such as "gate" or "driver".
    const NOUN: &'static str;
    /// All values, in the order in which the reference lists them.
    const ALL: &'static [Self];
    /// Values that the schema allows but this version never writes or reads. The reference omits
    /// them.
    const RESERVED: &'static [Self];

    /// The spelling in JSON, YAML, annotations and command lines.
    fn as_str(self) -> &'static str;

    /// What the value means, in one or a few sentences.
    fn describe(self) -> &'static str;

    /// Suggested commands or short instructions, the most likely first. `{t}` stands for the
    /// target.
    fn next_steps(self) -> &'static [&'static str] {
        &[]
    }

    /// The same steps as values, so that a program need not recognise them by their wording.
    fn steps(self) -> &'static [NextStep] {
        &[]
    }
}

/// Text that is not a value of the expected enum.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("read {text:?} as a {noun}: expected one of {expected}")]
pub struct UnknownValue {
    noun: &'static str,
    text: String,
    expected: String,
}

impl UnknownValue {
    /// Creates the error for `text`, which is not a value of `T`. Long text is truncated.
    pub fn of<T: NamedValue>(text: &str) -> Self {
        let expected: Vec<_> = T::ALL.iter().map(|value| value.as_str()).collect();
        Self { noun: T::NOUN, text: crate::limits::excerpt(text), expected: expected.join(", ") }
    }

    /// The unknown text, truncated if it was long.
    pub fn text(&self) -> &str {
        &self.text
    }
}

/// Parses a value of `T`.
///
/// # Errors
///
/// Returns [`UnknownValue`] unless `text` matches a spelling exactly, including its case.
pub fn parse<T: NamedValue>(text: &str) -> Result<T, UnknownValue> {
    find(text).ok_or_else(|| UnknownValue::of::<T>(text))
}

fn find<T: NamedValue>(text: &str) -> Option<T> {
    T::ALL.iter().copied().find(|value| value.as_str() == text)
}

/// Deserializes a string with `FromStr`.
pub(crate) fn deserialize_str<'de, T, D>(deserializer: D) -> Result<T, D::Error>
where
    T: FromStr<Err: fmt::Display>,
    D: Deserializer<'de>,
{
    struct Visitor<T>(PhantomData<T>);

    impl<T: FromStr<Err: fmt::Display>> de::Visitor<'_> for Visitor<T> {
        type Value = T;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a string")
        }

        fn visit_str<E: de::Error>(self, text: &str) -> Result<T, E> {
            text.parse().map_err(de::Error::custom)
        }
    }

    deserializer.deserialize_str(Visitor(PhantomData))
}

/// An enum value that may be unknown, because the operator that wrote a status may be newer than
/// the program that reads it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Open<T> {
    /// A value that this version knows.
    Known(T),
    /// A value from another version, as it was read.
    Unknown(String),
}

impl<T: NamedValue> Open<T> {
    pub(crate) fn parse(text: &str) -> Self {
        match find(text) {
            Some(value) => Self::Known(value),
            None => Self::Unknown(text.to_owned()),
        }
    }

    /// The spelling.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Known(value) => value.as_str(),
            Self::Unknown(text) => text,
        }
    }

    /// The value, if this version knows it.
    pub fn known(&self) -> Option<T> {
        match self {
            Self::Known(value) => Some(*value),
            Self::Unknown(_) => None,
        }
    }
}

impl<T> From<T> for Open<T> {
    fn from(value: T) -> Self {
        Self::Known(value)
    }
}

impl<T: NamedValue> fmt::Display for Open<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl<T: NamedValue> Serialize for Open<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de, T: NamedValue> Deserialize<'de> for Open<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::parse(&String::deserialize(deserializer)?))
    }
}

impl<T: schemars::JsonSchema> schemars::JsonSchema for Open<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        T::schema_name()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        T::json_schema(generator)
    }
}

/// Declares an enum and implements [`NamedValue`] for it.
///
/// ```text
/// named_values! {
///     "mode";
///     /// Whether Belay changes the workload.
///     pub enum Mode [default Apply] {
///         /// Belay applies updates.
///         Apply = "apply",
///         /// Belay only reports updates.
///         Observe = "observe" => [NextStep::Why],
///         /// Nothing uses this value yet.
///         [reserved] Plan = "plan",
///     }
/// }
/// ```
///
/// The first literal is [`NamedValue::NOUN`], and `[default …]` is optional. A variant's doc
/// comment is its description, **which users read**. The list after `=>` holds its next steps, and
/// `[reserved]` adds it to [`NamedValue::RESERVED`].
macro_rules! named_values {
    // The main rule calls this one for each `[reserved]`, so any other word fails to compile.
    (@reserved $value:expr) => { $value };
    (
        $noun:literal;
        $(#[$attribute:meta])+
        pub enum $name:ident $([default $default:ident])? {
            $(
                $(#[doc = $doc:literal])+ $([$mark:ident])?
                $variant:ident = $value:literal $(=> [$($next:expr),+])?,
            )+
        }
    ) => {
        $(#[$attribute])+
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum $name {
            $( $(#[doc = $doc])+ $variant, )+
        }

        impl $crate::values::NamedValue for $name {
            const NOUN: &'static str = $noun;
            const ALL: &'static [Self] = &[$(Self::$variant),+];
            const RESERVED: &'static [Self] =
                &[$($($crate::values::named_values!(@$mark Self::$variant),)?)+];

            fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $value,)+ }
            }

            fn describe(self) -> &'static str {
                match self { $(Self::$variant => concat!($($doc),+).trim_ascii(),)+ }
            }

            fn next_steps(self) -> &'static [&'static str] {
                match self { $(Self::$variant => const { &[$($($next.template()),+)?] },)+ }
            }

            fn steps(self) -> &'static [$crate::NextStep] {
                match self { $(Self::$variant => const { &[$($($next),+)?] },)+ }
            }
        }

        $crate::values::impl_string_traits!($name);

        $(
            impl Default for $name {
                fn default() -> Self {
                    Self::$default
                }
            }
        )?
    };
}

/// Like [`named_values`], for an enum that may get new values.
///
/// After its spelling, each value has a row of data, whose type follows the enum's name. The enum's
/// methods read it through `row()`. Programs call those methods instead of matching on the values,
/// so a new value needs only its row.
macro_rules! table {
    (
        $noun:literal;
        $(#[$attribute:meta])+
        pub enum $name:ident: $row:ty {
            $(
                $(#[doc = $doc:literal])+ $([$mark:ident])?
                $variant:ident = $value:literal, $cells:expr $(=> [$($next:expr),+])?,
            )+
        }
    ) => {
        $crate::values::named_values! {
            $noun;
            $(#[$attribute])+
            pub enum $name {
                $( $(#[doc = $doc])+ $([$mark])? $variant = $value $(=> [$($next),+])?, )+
            }
        }

        impl $name {
            const fn row(self) -> $row {
                match self { $(Self::$variant => $cells,)+ }
            }
        }
    };
}

/// Implements printing, parsing, JSON and the schema of a [`NamedValue`] through its spellings.
macro_rules! impl_string_traits {
    ($name:ident) => {
        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad($crate::values::NamedValue::as_str(*self))
            }
        }

        impl std::str::FromStr for $name {
            type Err = $crate::values::UnknownValue;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                $crate::values::parse(text)
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str($crate::values::NamedValue::as_str(*self))
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                $crate::values::deserialize_str(deserializer)
            }
        }

        impl schemars::JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                let values = <Self as $crate::values::NamedValue>::ALL;
                schemars::json_schema!({ "type": "string", "enum": values })
            }
        }
    };
}

pub(crate) use {impl_string_traits, named_values, table};

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fmt::Debug};

    use proptest::prelude::*;
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;
    use crate::{annotations, conditions, policy, reasons, release, rollback, target};

    fn assert_round_trips<T>()
    where
        T: NamedValue + Debug + Serialize + DeserializeOwned + schemars::JsonSchema,
    {
        let mut spellings = BTreeSet::new();
        for &value in T::ALL {
            let text = value.as_str();
            assert!(spellings.insert(text), "{}: {text} twice", T::NOUN);
            assert_eq!(value.to_string(), text);
            assert_eq!(text.parse::<T>().unwrap(), value);
            assert_eq!(serde_json::to_value(value).unwrap(), json!(text));
            assert_eq!(serde_json::from_value::<T>(json!(text)).unwrap(), value);
            let sentence = value.describe();
            assert!(sentence.ends_with('.') || sentence.ends_with(')'), "{text}: {sentence:?}");
            assert!(!sentence.contains("  ") && !sentence.contains('|'), "{text}: {sentence:?}");
        }

        let schema = schemars::SchemaGenerator::default().into_root_schema_for::<T>();
        let listed: BTreeSet<_> = schema.as_value()["enum"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(Value::as_str)
            .collect();
        assert_eq!(listed, spellings, "{}", T::NOUN);

        for wrong in ["", " ", "no-such-word", "\u{0}"] {
            wrong.parse::<T>().unwrap_err();
            serde_json::from_value::<T>(json!(wrong)).unwrap_err();
        }
        serde_json::from_value::<T>(json!(1)).unwrap_err();
        serde_json::from_value::<T>(json!(null)).unwrap_err();
    }

    macro_rules! assert_all_round_trip {
        ($($module:ident::{$($name:ident),+ $(,)?})+) => {
            $($( assert_round_trips::<$module::$name>(); )+)+
        };
    }

    #[test]
    fn every_value_round_trips_through_text_and_json() {
        assert_all_round_trip! {
            annotations::{AnnotationKey, Approval, PauseMode, OnFailure, Mode, ImageCheck}
            conditions::{
                ConditionStatus, ReleaseCondition, RollbackCondition, PolicyCondition,
                TargetCondition,
            }
            release::{Verdict}
            target::{WaitReason, ForgeBudget}
            policy::{TriggerStatus}
            reasons::{
                ActiveReason, HealthyReason, RollbackRequiredReason, BlockedReason,
                AnnotationsValidReason, ReleaseReadyReason, InProgressReason, SucceededReason,
                Rejection, AutomatedReason, RollbackBlockedReason, TargetReadyReason,
                HeldReason,
            }
            rollback::{Driver, InitiatorType}
            target::{EventReason, Gate, Note, ProgressingReason, StalledReason, UpdateStep}
        }
    }

    #[test]
    fn unknown_value_of_an_open_enum_is_kept() {
        let open: Open<target::Gate> = serde_json::from_value(json!("Moon")).unwrap();
        assert_eq!(open, Open::Unknown("Moon".to_owned()));
        assert_eq!(open.known(), None);
        assert_eq!(serde_json::to_value(&open).unwrap(), json!("Moon"));

        let open: Open<target::Gate> = serde_json::from_value(json!("Age")).unwrap();
        assert_eq!(open, target::Gate::Age.into());
        assert_eq!(open.known(), Some(target::Gate::Age));
        serde_json::from_value::<Open<target::Gate>>(json!(1)).unwrap_err();
    }

    #[test]
    fn error_names_the_text_and_the_expected_values() {
        let error = "nativ".parse::<rollback::Driver>().unwrap_err();
        assert_eq!(
            error.to_string(),
            "read \"nativ\" as a driver: expected one of native, github, argocd, noop"
        );
        let error = "x".repeat(1_000_000).parse::<rollback::Driver>().unwrap_err();
        assert!(error.to_string().len() < 300);
    }

    proptest! {
        #[test]
        fn open_enum_round_trips_any_text(text in ".{0,40}") {
            let open: Open<target::Gate> = serde_json::from_value(json!(text)).unwrap();
            prop_assert_eq!(open.as_str(), &text);
            prop_assert_eq!(serde_json::to_value(&open).unwrap(), json!(text));
        }
    }
}
