//! The allocator is also that of this test program, so ordinary vectors go through it.

use std::thread;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

#[test]
fn each_size_has_the_smallest_class_that_holds_it() {
    let classes: Vec<_> = Class::all().collect();
    assert!(classes.iter().map(|class| class.index).eq(0..CLASS_COUNT));
    assert!(classes.iter().all(|class| class.bytes.is_multiple_of(ALIGN)));
    for size in 1..=BLOCK_BYTES_MAX {
        assert_eq!(Some(&Class::of_size(size)), classes.iter().find(|class| class.bytes >= size));
    }
}

#[test]
fn the_block_that_was_freed_last_is_used_next() {
    let (first, second) = (Vec::<u8>::with_capacity(700), Vec::<u8>::with_capacity(700));
    let addresses = (first.as_ptr(), second.as_ptr());
    drop((first, second));
    let (one, other) = (Vec::<u8>::with_capacity(690), Vec::<u8>::with_capacity(710));
    assert_eq!((other.as_ptr(), one.as_ptr()), addresses);
}

#[test]
fn a_thread_keeps_few_blocks_and_less_than_a_mebibyte() {
    for class in Class::all() {
        drop((0..1_000).map(|_| Vec::<u8>::with_capacity(class.bytes)).collect::<Vec<_>>());
    }
    let kept = |class: Class| CACHE.with(|cache| cache.0[class.index].len.get());
    assert!(Class::all().all(|class| (1..=CLASS_BLOCKS_MAX).contains(&kept(class))));
    assert!(Class::all().map(|class| kept(class) * class.bytes).sum::<usize>() < 1 << 20);
}

#[test]
fn a_large_size_or_alignment_reaches_mimalloc_unchanged() {
    for (size, align) in [(BLOCK_BYTES_MAX + 1, 1), (20, 2 * ALIGN)] {
        let layout = Layout::from_size_align(size, align).unwrap();
        assert_eq!((Class::of(layout), padded(layout)), (None, layout));
    }
}

/// Allocates, resizes and frees at random. Each vector is filled with its place in the result.
fn churn(seed: u64, mut vectors: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let mut random = StdRng::seed_from_u64(seed);
    for _ in 0..5_000 {
        let mark = random.random::<u8>();
        let vector = &mut vectors[usize::from(mark)];
        assert!(*vector == vec![mark; vector.len()], "seed {seed}: a block was overwritten");
        let bits = random.random_range(3..15);
        let len: usize = random.random_range(0..1 << bits);
        if random.random() {
            vector.reserve_exact(len.saturating_sub(vector.len()));
            vector.resize(len, mark);
            vector.shrink_to_fit();
        } else {
            *vector = vec![0; len];
            assert!(vector.iter().all(|byte| *byte == 0), "seed {seed}: a zeroed block has old bytes");
            vector.fill(mark);
        }
    }
    vectors
}

#[test]
fn blocks_keep_their_bytes_when_they_are_resized_and_outlive_their_threads() {
    let mut vectors = vec![Vec::new(); 256];
    for seed in 0..4 {
        vectors = thread::spawn(move || churn(seed, vectors)).join().unwrap();
    }
}
