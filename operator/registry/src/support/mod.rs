//! What any HTTP client of Belay needs: TLS, proxies, size limits, and the delays that servers ask
//! for. The operator's other clients use it too.

pub mod body;
pub mod credential_file;
pub mod egress;
pub mod json_object;
mod proxy_check;
pub mod retry_after;
