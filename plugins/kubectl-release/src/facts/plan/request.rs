//! The rollback that a user asks for.

/// The rollback that the user asks for.
#[derive(Debug, Clone)]
pub struct RollbackRequest<'a> {
    pub to: &'a Destination,
    /// Allow an unhealthy or blocked Release.
    pub force: bool,
    /// Hold the target afterwards.
    pub hold: bool,
}

/// The value of `--to`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    /// The last healthy Release.
    Latest,
    /// A Release name or a tag.
    Named(String),
    /// The N-th eligible Release, counting back from 1.
    Back(usize),
}

impl Destination {
    /// Parses `--to`. It fails on `-0`, and on `-` followed by anything but a number.
    pub fn read(text: Option<&str>) -> Result<Self, String> {
        let Some(text) = text else { return Ok(Self::Latest) };
        let Some(number) = text.strip_prefix('-') else { return Ok(Self::Named(text.to_owned())) };
        match number.parse() {
            Ok(count) if count > 0 => Ok(Self::Back(count)),
            _ => {
                Err(format!("--to {text:?}: expected a Release, a tag, or -N for N Releases back"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case(None, Destination::Latest)]
    #[case(Some("1.9.1"), Destination::Named("1.9.1".to_owned()))]
    #[case(Some("web-4f1c0a9"), Destination::Named("web-4f1c0a9".to_owned()))]
    #[case(Some("-1"), Destination::Back(1))]
    #[case(Some("-2"), Destination::Back(2))]
    fn destination_is_a_name_or_a_number_of_steps_back(
        #[case] text: Option<&str>,
        #[case] expected: Destination,
    ) {
        assert_eq!(Destination::read(text), Ok(expected));
    }

    #[rstest]
    fn invalid_step_count_is_refused(#[values("-0", "-", "--2", "-x")] text: &str) {
        Destination::read(Some(text)).unwrap_err();
    }
}
