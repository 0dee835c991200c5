//! Spreads work on many documents across the CPU cores.

use std::{num::NonZero, thread};

/// With fewer documents, starting threads costs more than it saves.
const MIN_PARALLEL_ITEMS: usize = 16;

/// Calls `work` on all of `items`, or on one chunk per core, and returns the results in order.
///
/// # Errors
///
/// Returns the error of the first chunk that failed.
pub(crate) fn map_chunks<T: Sync, R: Send, E: Send>(
    items: &[T],
    work: impl Fn(&[T]) -> Result<R, E> + Sync,
) -> Result<Vec<R>, E> {
    // Counting the cores reads cgroup files, which takes about 20 system calls. So they are only
    // counted if there are enough items.
    let threads = if items.len() < MIN_PARALLEL_ITEMS {
        1
    } else {
        thread::available_parallelism().map_or(1, NonZero::get)
    };
    if threads < 2 {
        return Ok(vec![work(items)?]);
    }

    thread::scope(|scope| {
        let chunks = items.chunks(items.len().div_ceil(threads));
        let handles: Vec<_> = chunks.map(|chunk| scope.spawn(|| work(chunk))).collect();
        handles
            .into_iter()
            .map(|handle| handle.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    fn results_keep_the_order_of_the_items(#[values(0, 1, 15, 16, 1_000)] count: usize) {
        let items: Vec<usize> = (0..count).collect();
        let chunks = map_chunks(&items, |chunk| Ok::<_, ()>(chunk.to_vec())).unwrap();
        assert_eq!(chunks.concat(), items);
    }

    #[test]
    fn the_error_of_the_first_failing_chunk_is_returned() {
        let items: Vec<usize> = (0..1_000).collect();
        let fail_from_ten = |chunk: &[usize]| match chunk.iter().find(|item| **item >= 10) {
            Some(item) => Err(*item),
            None => Ok(()),
        };
        assert_eq!(map_chunks(&items, fail_from_ten), Err(10));
    }
}
