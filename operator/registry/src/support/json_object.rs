//! Deserializes a struct only from a JSON object. A derived `Deserialize` also accepts an array,
//! and takes its items as the fields.

use std::{fmt, marker::PhantomData};

use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor, value::MapAccessDeserializer},
};

/// A `T` that fails to deserialize from anything but an object.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct JsonObject<T>(pub T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for JsonObject<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ObjectVisitor<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectVisitor<T> {
            type Value = T;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<M: MapAccess<'de>>(self, map: M) -> Result<T, M::Error> {
                T::deserialize(MapAccessDeserializer::new(map))
            }
        }

        deserializer.deserialize_map(ObjectVisitor(PhantomData)).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[derive(Debug, Deserialize)]
    struct Pair {
        a: u32,
        b: Option<u32>,
    }

    #[rstest]
    #[case(r#"{"a":1,"b":2,"c":3}"#, Some((1, Some(2))))]
    #[case(r#"{"a":1}"#, Some((1, None)))]
    #[case("[1,2]", None)]
    #[case("[]", None)]
    #[case("null", None)]
    #[case(r#"{"b":1}"#, None)]
    #[case(r#"{"a":1,"a":2}"#, None)]
    fn a_struct_is_read_only_from_an_object(
        #[case] text: &str,
        #[case] expected: Option<(u32, Option<u32>)>,
    ) {
        let parsed = serde_json::from_str::<JsonObject<Pair>>(text).ok();
        assert_eq!(parsed.map(|JsonObject(pair)| (pair.a, pair.b)), expected);
    }
}
