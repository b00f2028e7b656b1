//! The machine that the program runs on.

/// The name of this machine.
pub fn host_name() -> Option<String> {
    let mut name = [0_u8; 256];
    // SAFETY: the buffer is ours, and its length is given.
    let status = unsafe { libc::gethostname(name.as_mut_ptr().cast(), name.len()) };
    let length = name.iter().position(|byte| *byte == 0)?;
    let text = String::from_utf8(name[..length].to_vec()).ok()?;
    (status == 0 && !text.is_empty()).then_some(text)
}

/// The physical memory of this machine, in bytes. It does not need `/proc/meminfo`, which a hardened service cannot read.
pub fn physical_memory() -> Option<u64> {
    // SAFETY: the call takes no pointer and changes nothing.
    let query = |name| u64::try_from(unsafe { libc::sysconf(name) }).ok();
    query(libc::_SC_PHYS_PAGES)?.checked_mul(query(libc::_SC_PAGESIZE)?).filter(|bytes| *bytes > 0)
}
