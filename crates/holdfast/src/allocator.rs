//! The program's allocator: mimalloc, behind a small cache of each thread's last freed blocks.
//!
//! mimalloc needs less time and memory for a node's many small allocations than the C library. But it hands out all free
//! blocks of a page before it reuses one, so a call gets memory that has left the processor's caches. With the cache, each
//! call reuses the blocks of the call before (docs/decisions/0019-speed.md).

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ptr::{self, NonNull};

use mimalloc::MiMalloc;

/// A larger block, or one with a larger alignment than a pointer's, is not cached.
const BLOCK_BYTES_MAX: usize = 8 << 10;
const ALIGN: usize = align_of::<*mut u8>();
/// A thread keeps at most this much of each size class, and so less than 1 MiB in total.
const CLASS_BYTES_MAX: usize = 16 << 10;
/// A cached block keeps its page from going back to the system, so the number of small blocks is limited too.
const CLASS_BLOCKS_MAX: usize = 64;
const CLASS_COUNT: usize = Class::of_size(BLOCK_BYTES_MAX).index + 1;

pub(crate) struct Allocator;

thread_local! {
    static CACHE: Cache = const { Cache([const { Stack::new() }; CLASS_COUNT]) };
}

// SAFETY: Every block comes from mimalloc, with the layout of its class if it has one, and so fits each layout of that
// class. A block is in at most one cache, and only between `dealloc` and `alloc`. Any thread may free mimalloc's blocks.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let cached = Class::of(layout).and_then(|class| CACHE.try_with(|cache| cache.take(class)).ok()?);
        // SAFETY: The caller's size is not zero, and `padded` does not reduce it.
        cached.map_or_else(|| unsafe { MiMalloc.alloc(padded(layout)) }, NonNull::as_ptr)
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: As in `alloc`.
        unsafe { MiMalloc.alloc_zeroed(padded(layout)) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: The caller gives up a block that was allocated with this layout.
        unsafe {
            let keep = |class| CACHE.try_with(|cache| cache.keep(class, block)) == Ok(true);
            if !Class::of(layout).is_some_and(keep) {
                MiMalloc.dealloc(block, padded(layout));
            }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        // SAFETY: The caller owns the block, and guarantees that the new size is valid with the old alignment.
        unsafe {
            let new_layout = Layout::from_size_align_unchecked(new_size, layout.align());
            match (Class::of(layout), Class::of(new_layout)) {
                (None, None) => MiMalloc.realloc(block, layout, new_size),
                (old, new) if old == new => block,
                _ => {
                    let new_block = self.alloc(new_layout);
                    if !new_block.is_null() {
                        ptr::copy_nonoverlapping(block, new_block, layout.size().min(new_size));
                        self.dealloc(block, layout);
                    }
                    new_block
                }
            }
        }
    }
}

/// The layout that mimalloc is asked for.
#[inline]
fn padded(layout: Layout) -> Layout {
    Class::of(layout).map_or(layout, Class::layout)
}

/// Sizes that share their blocks. mimalloc rounds sizes up at least as far, so the padding costs no memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Class {
    index: usize,
    bytes: usize,
}

impl Class {
    #[inline]
    fn of(layout: Layout) -> Option<Self> {
        (layout.size() <= BLOCK_BYTES_MAX && layout.align() <= ALIGN).then(|| Self::of_size(layout.size()))
    }

    /// Steps of 8 bytes up to 64, and then four steps for each doubling.
    #[inline]
    const fn of_size(size: usize) -> Self {
        let last = size - 1;
        let step_bits = (last | 32).ilog2() as usize - 2;
        let steps = last >> step_bits;
        Self { index: 4 * (step_bits - 3) + steps, bytes: (steps + 1) << step_bits }
    }

    fn all() -> impl Iterator<Item = Self> {
        let next = |class: &Self| (class.bytes < BLOCK_BYTES_MAX).then(|| Self::of_size(class.bytes + 1));
        std::iter::successors(Some(Self::of_size(1)), next)
    }

    #[inline]
    fn layout(self) -> Layout {
        // SAFETY: The alignment is a power of two, and the size is at most `BLOCK_BYTES_MAX`.
        unsafe { Layout::from_size_align_unchecked(self.bytes, ALIGN) }
    }
}

/// One thread's free blocks. They go back to mimalloc when the thread ends.
struct Cache([Stack; CLASS_COUNT]);

/// The free blocks of one class. Each begins with a pointer to the next.
struct Stack {
    top: Cell<*mut u8>,
    len: Cell<usize>,
}

impl Stack {
    const fn new() -> Self {
        Self { top: Cell::new(ptr::null_mut()), len: Cell::new(0) }
    }
}

impl Cache {
    #[inline]
    fn take(&self, class: Class) -> Option<NonNull<u8>> {
        let stack = &self.0[class.index];
        let block = NonNull::new(stack.top.get())?;
        // SAFETY: `keep` has written a pointer there, and nobody else has the block.
        stack.top.set(unsafe { block.cast::<*mut u8>().read() });
        stack.len.set(stack.len.get() - 1);
        Some(block)
    }

    /// Returns false if the class is full.
    ///
    /// # Safety
    /// `block` is mimalloc's and has the layout of `class`. The caller must not use it after a result of true.
    #[inline]
    unsafe fn keep(&self, class: Class, block: *mut u8) -> bool {
        let stack = &self.0[class.index];
        let len = stack.len.get() + 1;
        if len > CLASS_BLOCKS_MAX || len * class.bytes > CLASS_BYTES_MAX {
            return false;
        }
        // SAFETY: Every class has the size and the alignment for a pointer.
        unsafe { block.cast::<*mut u8>().write(stack.top.replace(block)) };
        stack.len.set(len);
        true
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        for class in Class::all() {
            while let Some(block) = self.take(class) {
                // SAFETY: The cache owned the block, which has this layout.
                unsafe { MiMalloc.dealloc(block.as_ptr(), class.layout()) };
            }
        }
    }
}

#[cfg(test)]
mod tests;
