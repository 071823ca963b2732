//! The SIGBUS handler, and its table of maps.

use std::io;
use std::ops::Range;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicPtr, AtomicU64, AtomicUsize, Ordering, fence};

use parking_lot::Mutex;

use super::FAILED;

/// Slots that are allocated together.
const SLOTS: usize = 1024;

/// A map, and what of it could not be read. Written under a lock while its map is not in use, read by the handler at any time.
pub(super) struct Slot {
    /// Odd while the place changes.
    version: AtomicUsize,
    start: AtomicUsize,
    end: AtomicUsize,
    /// The first byte that could not be read, and the end of the last page that could not.
    first: AtomicU64,
    last: AtomicU64,
    /// How many pages had failed with the latest of these.
    failed: AtomicU64,
}

impl Slot {
    const fn new() -> Slot {
        Slot {
            version: AtomicUsize::new(0),
            start: AtomicUsize::new(0),
            end: AtomicUsize::new(0),
            first: AtomicU64::new(u64::MAX),
            last: AtomicU64::new(0),
            failed: AtomicU64::new(0),
        }
    }

    fn set(&self, start: usize, end: usize) {
        self.version.fetch_add(1, Ordering::SeqCst);
        self.start.store(start, Ordering::SeqCst);
        self.end.store(end, Ordering::SeqCst);
        self.first.store(u64::MAX, Ordering::SeqCst);
        self.last.store(0, Ordering::SeqCst);
        self.failed.store(0, Ordering::SeqCst);
        self.version.fetch_add(1, Ordering::SeqCst);
    }

    /// Where the map with an address begins, if it is this one. One that changes meanwhile is not: an address that is read keeps its map.
    fn start_of(&self, address: usize) -> Option<usize> {
        let version = self.version.load(Ordering::SeqCst);
        let (start, end) = (self.start.load(Ordering::SeqCst), self.end.load(Ordering::SeqCst));
        let same = version.is_multiple_of(2) && version == self.version.load(Ordering::SeqCst);
        (same && (start..end).contains(&address)).then_some(start)
    }

    /// The first unreadable byte, if a page failed since the counter was `since`, and some of these bytes are between the first
    /// and the last unreadable one.
    pub(super) fn unreadable(&self, bytes: &Range<u64>, since: u64) -> Option<u64> {
        let (first, last) = (self.first.load(Ordering::SeqCst), self.last.load(Ordering::SeqCst));
        (self.failed.load(Ordering::SeqCst) > since && first < bytes.end && bytes.start < last).then(|| first.max(bytes.start))
    }
}

/// Slots are never freed, so that the handler can look into them.
struct Slots {
    slots: [Slot; SLOTS],
    next: AtomicPtr<Slots>,
}

static SLOTS_OF_ALL: Slots = Slots { slots: [const { Slot::new() }; SLOTS], next: AtomicPtr::new(null_mut()) };

/// Slots without a map; `None`: not even the first ones are in it yet.
static FREE: Mutex<Option<Vec<&'static Slot>>> = Mutex::new(None);

/// Has the handler take care of a map.
pub(super) fn watch(start: usize, length: usize) -> io::Result<&'static Slot> {
    install()?;
    let mut free = FREE.lock();
    let free = free.get_or_insert_with(|| SLOTS_OF_ALL.slots.iter().collect());
    if free.is_empty() {
        let more: &'static Slots =
            Box::leak(Box::new(Slots { slots: [const { Slot::new() }; SLOTS], next: AtomicPtr::new(null_mut()) }));
        more.next.store(SLOTS_OF_ALL.next.load(Ordering::SeqCst), Ordering::SeqCst);
        SLOTS_OF_ALL.next.store(std::ptr::from_ref(more).cast_mut(), Ordering::SeqCst);
        free.extend(more.slots.iter());
    }
    let slot = free.pop().ok_or_else(|| io::Error::other("too many memory mappings"))?;
    slot.set(start, start + length);
    Ok(slot)
}

/// Frees the slot of a map, before it is unmapped.
pub(super) fn forget(slot: &'static Slot) {
    let mut free = FREE.lock();
    slot.set(0, 0);
    free.get_or_insert_default().push(slot);
}

/// The handler that was there before, and the size of a page.
static BEFORE: OnceLock<(libc::sigaction, usize)> = OnceLock::new();

fn install() -> io::Result<()> {
    static INSTALLED: Mutex<bool> = Mutex::new(false);
    let mut installed = INSTALLED.lock();
    if *installed {
        return Ok(());
    }
    // SAFETY: a `sigaction` of zeros is a valid one, of which `sigaction` and `sigemptyset` write what they are given a pointer to. The
    // handler is of the type that SA_SIGINFO asks for, and does only what a handler may.
    let done = unsafe {
        let page = usize::try_from(libc::sysconf(libc::_SC_PAGESIZE)).unwrap_or(4096);
        let (mut before, mut action): (libc::sigaction, libc::sigaction) = (std::mem::zeroed(), std::mem::zeroed());
        // Known before it is asked for.
        let known = libc::sigaction(libc::SIGBUS, null(), &raw mut before) == 0;
        let _ = BEFORE.set((before, page));
        action.sa_sigaction = on_fault as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
        libc::sigemptyset(&raw mut action.sa_mask);
        known && libc::sigaction(libc::SIGBUS, &raw const action, null_mut()) == 0
    };
    if !done {
        return Err(io::Error::last_os_error());
    }
    *installed = true;
    Ok(())
}

type Handler = extern "C" fn(libc::c_int, *mut libc::siginfo_t, *mut libc::c_void);

extern "C" fn on_fault(signal: libc::c_int, info: *mut libc::siginfo_t, context: *mut libc::c_void) {
    let Some((before, page)) = BEFORE.get() else { return };
    // SAFETY: the system gives a valid `siginfo_t`; that of a SIGBUS of its own, which has a positive code, has an address.
    let (sent, address) = unsafe { ((*info).si_code <= 0, (*info).si_addr() as usize) };
    if !sent && put_zeros(address, *page) {
        return;
    }
    match before.sa_sigaction {
        libc::SIG_IGN if sent => {}
        libc::SIG_DFL | libc::SIG_IGN => {
            // SAFETY: both may be called by a handler. The signal comes again when this one returns, and ends the process.
            unsafe {
                libc::signal(signal, libc::SIG_DFL);
                libc::raise(signal);
            }
        }
        handler if before.sa_flags & libc::SA_SIGINFO != 0 => {
            // SAFETY: with this flag it is a handler of this type.
            let handler: Handler = unsafe { std::mem::transmute(handler) };
            handler(signal, info, context);
        }
        handler => {
            // SAFETY: without the flag it is a handler of this type.
            let handler: extern "C" fn(libc::c_int) = unsafe { std::mem::transmute(handler) };
            handler(signal);
        }
    }
}

/// Puts a page of zeros at an address, if a map is there.
fn put_zeros(address: usize, page: usize) -> bool {
    let mut slots = &SLOTS_OF_ALL;
    let (slot, start) = loop {
        if let Some(found) = slots.slots.iter().find_map(|slot| Some((slot, slot.start_of(address)?))) {
            break found;
        }
        // SAFETY: it is null, or of slots that are never freed.
        match unsafe { slots.next.load(Ordering::SeqCst).as_ref() } {
            Some(next) => slots = next,
            None => return false,
        }
    };
    let at = address & !(page - 1);
    let byte = (at - start) as u64;
    slot.first.fetch_min(byte, Ordering::SeqCst);
    slot.last.fetch_max(byte + page as u64, Ordering::SeqCst);
    slot.failed.fetch_max(FAILED.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
    fence(Ordering::SeqCst);
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED;
    // SAFETY: the page is of a map of this process that is being read, so that its address is not reused; its bytes could not be
    // read, and nothing writes there. What follows it in the map stays, and the whole is unmapped as one.
    unsafe { libc::mmap(at as *mut libc::c_void, page, libc::PROT_READ, flags, -1, 0) != libc::MAP_FAILED }
}
