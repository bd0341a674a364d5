//! A system [`Call`], and access to the functions that this library hides.

use libc::{c_int, c_long};

/// The result of a system call, or its error code.
pub type Outcome = Result<c_long, c_int>;

/// The C library's own function of this name and type.
macro_rules! real {
    ($name:literal as $type:ty) => {{
        use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
        static ADDRESS: AtomicPtr<libc::c_void> = AtomicPtr::new(std::ptr::null_mut());
        if ADDRESS.load(Relaxed).is_null() {
            ADDRESS.store(libc::dlsym(libc::RTLD_NEXT, $name.as_ptr()), Relaxed);
        }
        std::mem::transmute::<*mut libc::c_void, $type>(ADDRESS.load(Relaxed))
    }};
}
pub(crate) use real;

/// A [`Call`] with these arguments, which may be numbers or pointers.
macro_rules! system_call {
    ($number:ident $(, $argument:expr)*) => {
        $crate::kernel::Call::new(libc::$number, &[$($argument as libc::c_long),*])
    };
}
pub(crate) use system_call;

/// A system call. Its pointers are valid for that call, as the program guarantees to the C library.
#[derive(Clone, Copy)]
pub struct Call {
    pub number: c_long,
    pub arguments: [c_long; 6],
}

impl Call {
    pub fn new(number: c_long, given: &[c_long]) -> Call {
        let mut arguments = [0; 6];
        arguments[..given.len()].copy_from_slice(given);
        Call { number, arguments }
    }

    /// Passes the call to the kernel.
    pub fn perform(self) -> Outcome {
        let [a, b, c, d, e, f] = self.arguments;
        // SAFETY: the arguments are valid for the call.
        unsafe {
            let syscall = real!(c"syscall" as unsafe extern "C" fn(c_long, ...) -> c_long);
            match syscall(self.number, a, b, c, d, e, f) {
                -1 => Err(*libc::__errno_location()),
                result => Ok(result),
            }
        }
    }

    /// The same call with one other argument.
    pub fn with(mut self, index: usize, argument: c_long) -> Call {
        self.arguments[index] = argument;
        self
    }

    /// An argument of type `int`. The upper half of its register is undefined.
    pub fn int(self, index: usize) -> c_int {
        self.arguments[index] as c_int
    }

    /// What an argument points to, unless it is null.
    pub fn read<T>(self, index: usize) -> Option<T> {
        let pointer = self.arguments[index] as *const T;
        // SAFETY: the caller names the type that the call has there.
        (!pointer.is_null()).then(|| unsafe { pointer.read_unaligned() })
    }

    /// Stores a result where an argument points, unless it is null.
    pub fn write<T>(self, index: usize, value: T) {
        let pointer = self.arguments[index] as *mut T;
        if !pointer.is_null() {
            // SAFETY: the caller names the type that the call has there.
            unsafe { pointer.write_unaligned(value) };
        }
    }

    /// The array that an argument points to, and whose length another one gives.
    pub fn array<'a, T>(self, index: usize, len: usize) -> &'a mut [T] {
        match len {
            0 => &mut [],
            // SAFETY: the caller names the type and length that the call has there.
            _ => unsafe { std::slice::from_raw_parts_mut(self.arguments[index] as *mut T, len) },
        }
    }
}
