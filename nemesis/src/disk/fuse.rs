//! Receives the calls of the kernel (FUSE), passes them to `files`, and sends the results back.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::SystemTime;

use fuser::{
    BsdFileFlags, Errno, FileAttr, FileHandle, Filesystem, FopenFlags, Generation, INodeNo, InitFlags,
    KernelConfig, LockOwner, OpenFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty,
    ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr, Request, TimeOrNow, WriteFlags,
};
use nix::fcntl::{AtFlags, readlinkat};
use nix::sys::stat::{Mode, SFlag, mkdirat, mknodat};
use nix::sys::statvfs::fstatvfs;
use nix::unistd::{Gid, Uid, fchownat, linkat, symlinkat};

use super::catalog::Verb;
use super::crash_points::Call;
use super::effects::{Delay, Reply};
use super::files::{CACHE_TIME, Files, Owner, system};
use super::inode::Inode;
use super::{attributes, locked};

/// Sends a result, or the error.
macro_rules! send {
    ($reply:ident, $result:expr, $value:pat => $answer:expr) => {
        match $result {
            Ok($value) => $answer,
            Err(error) => $reply.error(error),
        }
    };
}

fn send_entry(reply: ReplyEntry, result: Reply<FileAttr>) {
    send!(reply, result, attributes => reply.entry(&CACHE_TIME, &attributes, Generation(0)));
}

fn send_created(reply: ReplyCreate, result: Reply<FileAttr>) {
    let (handle, flags) = (FileHandle(0), FopenFlags::FOPEN_KEEP_CACHE);
    send!(reply, result, attributes => reply.created(&CACHE_TIME, &attributes, Generation(0), handle, flags));
}

fn ids(owner: fuser::Owner) -> Owner {
    (Uid::from_raw(owner.uid), Gid::from_raw(owner.gid))
}

/// A call on a file or folder.
fn on_file(request: &Request, verb: Verb, number: INodeNo) -> Call<'static> {
    Call { thread: request.pid(), verb, place: (number, None), to: None }
}

/// A call on a name in a folder.
fn on_name<'a>(request: &Request, verb: Verb, parent: INodeNo, name: &'a OsStr) -> Call<'a> {
    Call { thread: request.pid(), verb, place: (parent, Some(name)), to: None }
}

/// Serves the calls of the kernel.
pub(super) struct Server(pub(super) Arc<Files>);

impl Server {
    /// Sends an extended attribute, or the names of all. With a `size` of 0, the program asks for the length.
    fn send_attribute(&self, number: INodeNo, name: Option<&OsStr>, size: u32, reply: ReplyXattr) {
        let mut buffer = vec![0; size as usize];
        let read = self
            .0
            .inode(number)
            .and_then(|inode| attributes::read(&inode, name, &mut buffer).map_err(system));
        send!(reply, read, length => if size == 0 { reply.size(length as u32) } else { reply.data(&buffer[..length]) });
    }

    fn write_attribute(&self, number: INodeNo, name: &OsStr, value: Option<(&[u8], i32)>, reply: ReplyEmpty) {
        self.0.has_attributes.store(true, Ordering::Relaxed);
        let written =
            self.0.inode(number).and_then(|inode| attributes::write(&inode, name, value).map_err(system));
        send!(reply, written, () => reply.ok());
    }

    /// Creates a name with `make`.
    fn make_entry(
        &self,
        (request, owner): (&Request, fuser::Owner),
        (parent, name): (INodeNo, &OsStr),
        is_folder: bool,
        make: impl FnOnce(&Inode) -> nix::Result<()>,
    ) -> Reply<FileAttr> {
        let create = || self.0.create((parent, name), Some(ids(owner)), is_folder, make);
        self.0.watched(on_name(request, Verb::Create, parent, name), create)
    }

    /// Carries out a call after a delay. Calls that are delayed or may hang wait in a thread of their own, so that they do not block others.
    fn after(&self, delay: Delay, call: impl FnOnce(&Files) + Send + 'static) {
        if delay == Delay::default() && !self.0.hangs.is_armed() {
            return call(&self.0);
        }
        let files = Arc::clone(&self.0);
        let later = move || {
            files.faults.wait(delay);
            call(&files);
        };
        // If no thread can be started, the reply is dropped with `later`, which reports an error to the program.
        let _ = std::thread::Builder::new().name("slow-disk".into()).spawn(later);
    }
}

impl Filesystem for Server {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Without them, on older kernels, this is slower but still correct.
        // Without the last one, the kernel asks for an extended attribute before each write. No file has privileges here (`nosuid`).
        for capability in [
            InitFlags::FUSE_PARALLEL_DIROPS,
            InitFlags::FUSE_NO_OPEN_SUPPORT,
            InitFlags::FUSE_HANDLE_KILLPRIV_V2,
        ] {
            let _ = config.add_capabilities(capability);
        }
        let _ = config.set_max_write(1 << 20);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let _pass = self.0.pass();
        let found = self.0.inode(parent).and_then(|folder| self.0.look_up(&folder, name));
        send_entry(reply, found.map(|(_, attributes)| attributes));
    }

    fn forget(&self, _: &Request, number: INodeNo, count: u64) {
        self.0.forget(number.0, count);
    }

    fn getattr(&self, _: &Request, number: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let _pass = self.0.pass();
        send!(reply, self.0.inode(number).and_then(|inode| self.0.stat(&inode)), attributes => reply.attr(&CACHE_TIME, &attributes));
    }

    fn setattr(
        &self,
        request: &Request,
        number: INodeNo,
        mode: Option<u32>,
        uid: Option<u32>,
        gid: Option<u32>,
        size: Option<u64>,
        atime: Option<TimeOrNow>,
        mtime: Option<TimeOrNow>,
        _: Option<SystemTime>,
        _: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let set = || -> Reply<FileAttr> {
            let inode = self.0.inode(number)?;
            if let Some(size) = size {
                self.0
                    .watched(on_file(request, Verb::Truncate, number), || self.0.set_length(&inode, size))?;
            }
            let _pass = self.0.pass();
            if let Some(mode) = mode {
                std::fs::set_permissions(inode.path(), std::os::unix::fs::PermissionsExt::from_mode(mode))?;
            }
            if uid.is_some() || gid.is_some() {
                let (uid, gid) = (uid.map(Uid::from_raw), gid.map(Gid::from_raw));
                fchownat(inode.at(), "", uid, gid, AtFlags::AT_EMPTY_PATH).map_err(system)?;
            }
            if let Some(modified) = mtime {
                let at = |time: TimeOrNow| match time {
                    TimeOrNow::Now => SystemTime::now(),
                    TimeOrNow::SpecificTime(time) => time,
                };
                let times = std::fs::FileTimes::new().set_modified(at(modified));
                let times = atime.map_or(times, |atime| times.set_accessed(at(atime)));
                File::open(inode.path())?.set_times(times)?;
            }
            self.0.stat(&inode)
        };
        send!(reply, set(), attributes => reply.attr(&CACHE_TIME, &attributes));
    }

    fn readlink(&self, _: &Request, number: INodeNo, reply: ReplyData) {
        let _pass = self.0.pass();
        let target = self.0.inode(number).and_then(|inode| readlinkat(inode.at(), "").map_err(system));
        send!(reply, target, target => reply.data(target.as_bytes()));
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        device: u32,
        owner: fuser::Owner,
        reply: ReplyEntry,
    ) {
        let (kind, mode) = (SFlag::from_bits_truncate(mode) & SFlag::S_IFMT, Mode::from_bits_truncate(mode));
        let make = |folder: &Inode| mknodat(folder.at(), name, kind, mode, device.into());
        send_entry(reply, self.make_entry((request, owner), (parent, name), false, make));
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        owner: fuser::Owner,
        reply: ReplyEntry,
    ) {
        let make = |folder: &Inode| mkdirat(folder.at(), name, Mode::from_bits_truncate(mode));
        send_entry(reply, self.make_entry((request, owner), (parent, name), true, make));
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let call = on_name(request, Verb::Remove, parent, name);
        send!(reply, self.0.watched(call, || self.0.remove(parent, name, false)), () => reply.ok());
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let call = on_name(request, Verb::Remove, parent, name);
        send!(reply, self.0.watched(call, || self.0.remove(parent, name, true)), () => reply.ok());
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: fuser::Owner,
        reply: ReplyEntry,
    ) {
        let make = |folder: &Inode| symlinkat(target, folder.at(), name);
        send_entry(reply, self.make_entry((request, owner), (parent, name), false, make));
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: fuser::RenameFlags,
        _: Option<fuser::Owner>,
        reply: ReplyEmpty,
    ) {
        let call =
            Call { to: Some((new_parent, Some(new_name))), ..on_name(request, Verb::Rename, parent, name) };
        let rename = || self.0.rename((parent, name), (new_parent, new_name), flags.bits());
        send!(reply, self.0.watched(call, rename), () => reply.ok());
    }

    fn link(&self, request: &Request, number: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let linked = self.0.inode(number).and_then(|inode| {
            let make = |folder: &Inode| {
                linkat(nix::fcntl::AT_FDCWD, &inode.path(), folder.at(), name, AtFlags::AT_SYMLINK_FOLLOW)
            };
            let call = on_name(request, Verb::Create, parent, name);
            self.0.watched(call, || self.0.create((parent, name), None, false, make))
        });
        send_entry(reply, linked);
    }

    /// With this answer, the kernel opens files itself, and does not ask again.
    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        reply.error(Errno::ENOSYS);
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        flags: i32,
        _: bool,
        owner: fuser::Owner,
        reply: ReplyCreate,
    ) {
        let create = || self.0.create_file((parent, name), ids(owner), mode, flags);
        send_created(reply, self.0.watched(on_name(request, Verb::Create, parent, name), create));
    }

    /// A crash before this call leaves the same files as one after it, so it is no crash point.
    fn tmpfile(
        &self,
        _: &Request,
        parent: INodeNo,
        mode: u32,
        _: u32,
        _: i32,
        _: bool,
        owner: fuser::Owner,
        reply: ReplyCreate,
    ) {
        send_created(reply, self.0.create_unnamed(parent, ids(owner), mode));
    }

    fn read(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let read = || -> Reply<Vec<u8>> {
            self.0.faults.before_read(number.0, offset..offset + u64::from(size), flags)?;
            let _pass = self.0.pass();
            let (bytes, is_wrong) = self.0.inode(number)?.read(offset, size as usize)?;
            self.0.reads.fetch_add((number.0 != self.0.faults.probe_file).into(), Ordering::Relaxed);
            if is_wrong {
                locked(&self.0.faults.effects).counts.corrupted += 1;
            }
            Ok(bytes)
        };
        send!(reply, read(), bytes => reply.data(&bytes));
    }

    fn write(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        origin: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        // The kernel writes mapped memory back by itself, also after the end of the process.
        let thread = if origin.contains(WriteFlags::FUSE_WRITE_CACHE) { 0 } else { request.pid() };
        let call = Call { thread, ..on_file(request, Verb::Write, number) };
        let is_synced = flags.0 & libc::O_DSYNC != 0;
        let delay = if is_synced { self.0.faults.sync_delay() } else { Delay::default() };
        if delay == Delay::default() {
            let result = self.0.watched(call, || self.0.write_at(number, offset, data, flags));
            return send!(reply, result, () => reply.written(data.len() as u32));
        }
        let data = data.to_vec();
        self.after(delay, move |files| {
            let result = files.watched(call, || files.write_at(number, offset, &data, flags));
            send!(reply, result, () => reply.written(data.len() as u32));
        });
    }

    fn fsync(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        is_data_only: bool,
        reply: ReplyEmpty,
    ) {
        let call = on_file(request, Verb::Sync, number);
        self.after(self.0.faults.sync_delay(), move |files| {
            send!(reply, files.watched(call, || files.sync(number, is_data_only)), () => reply.ok());
        });
    }

    fn opendir(&self, _: &Request, number: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        send!(reply, self.0.list(number), handle => reply.opened(FileHandle(handle), FopenFlags::empty()));
    }

    fn readdir(&self, _: &Request, _: INodeNo, handle: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let table = self.0.table();
        let entries = table.listings.get(&handle.0).map_or(&[][..], Vec::as_slice);
        for (place, (number, kind, name)) in entries.iter().enumerate().skip(offset as usize) {
            if reply.add(INodeNo(*number), place as u64 + 1, *kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.0.table().listings.remove(&handle.0);
        reply.ok();
    }

    fn fsyncdir(&self, request: &Request, number: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        let call = on_file(request, Verb::SyncFolder, number);
        self.after(self.0.faults.sync_delay(), move |files| {
            send!(reply, files.watched(call, || files.sync_folder(number)), () => reply.ok());
        });
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let stat = self.0.inode(INodeNo::ROOT).and_then(|root| fstatvfs(root.at().as_fd()).map_err(system));
        let is_full = self.0.faults.is_full();
        let free = |blocks: u64| if is_full { 0 } else { blocks };
        send!(reply, stat, stat => reply.statfs(
            stat.blocks(),
            free(stat.blocks_free()),
            free(stat.blocks_available()),
            stat.files(),
            stat.files_free(),
            stat.block_size() as u32,
            stat.name_max() as u32,
            stat.fragment_size() as u32,
        ));
    }

    fn getxattr(&self, _: &Request, number: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        self.send_attribute(number, Some(name), size, reply);
    }

    fn listxattr(&self, _: &Request, number: INodeNo, size: u32, reply: ReplyXattr) {
        self.send_attribute(number, None, size, reply);
    }

    fn setxattr(
        &self,
        _: &Request,
        number: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: i32,
        _: u32,
        reply: ReplyEmpty,
    ) {
        self.write_attribute(number, name, Some((value, flags)), reply);
    }

    fn removexattr(&self, _: &Request, number: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.write_attribute(number, name, None, reply);
    }

    fn fallocate(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        length: u64,
        mode: i32,
        reply: ReplyEmpty,
    ) {
        let call = on_file(request, Verb::Allocate, number);
        send!(reply, self.0.watched(call, || self.0.allocate(number, offset, length, mode)), () => reply.ok());
    }
}
