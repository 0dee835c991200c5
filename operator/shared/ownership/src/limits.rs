//! Limits on the size of `managedFields`, so that no input can exhaust the memory or the stack.

/// Size limit of the JSON text, in bytes. The API server rejects requests over 3 MiB, and etcd by
/// default over 1.5 MiB.
pub const MAX_JSON_BYTES: usize = 4 * 1024 * 1024;

/// Nesting limit of `fieldsV1`. It is several times the depth of a pod template, and below
/// serde_json's limit of 128, which also counts the list and the entry.
pub const MAX_DEPTH: usize = 100;

/// Limit on the path elements of one object.
pub const MAX_ELEMENTS: usize = 200_000;

/// Limit on the entries of one object. The API server keeps ten for updates, plus one per applier.
pub const MAX_ENTRIES: usize = 1_000;

/// Size limit of a key in `fieldsV1`, in bytes. A label or annotation key has at most 317.
pub const MAX_KEY_BYTES: usize = 64 * 1024;
