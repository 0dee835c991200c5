//! How the real KEDA and the real HPA controller pause and resume, which the operator's pause
//! relies on. The operator itself does not run here.

mod down;
mod load;
mod orders;
mod scene;
mod sharing;
mod values;
