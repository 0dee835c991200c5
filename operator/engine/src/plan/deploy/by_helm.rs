//! Checks a version that Helm is about to deploy together with its chart.
//!
//! Only the version's own history counts here. Whatever else is wrong with the workload, such as an
//! invalid setting, may be just what the upgrade corrects.

use super::{checks, choice::check_accepted_request, version};
use crate::{deploy::Refusal, plan::target_view::Target};

/// The members that block the tag `typed`, each once.
///
/// # Errors
/// It is no tag, or only a rollback leads to it.
pub(crate) fn members_that_block(target: &Target<'_>, typed: &str) -> Result<Vec<String>, Refusal> {
    let candidate = version::resolve(target, typed)?;
    version::check_order(target, &candidate)?;
    if target.live_version().tag == candidate.tag {
        return Ok(Vec::new());
    }
    check_accepted_request(target, &candidate)?;

    let blocks = checks::blocks_not_allowed(target, &candidate);
    let mut members: Vec<_> = blocks.map(|(member, _)| member.to_owned()).collect();
    members.dedup();
    Ok(members)
}
