//! Without faults, our file system behaves like any other.

use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::fcntl::{AT_FDCWD, AtFlags};
use rafture_nemesis::disk::Loss;
use skipped_tests::skip;

use super::{sync_folder, tree, with_mount};

#[test]
fn files_behave_as_on_any_file_system() {
    with_mount(|mounted, backing, _| {
        let path = mounted.join("file");
        let mut file = File::options().read(true).write(true).create_new(true).open(&path).expect("a file");
        file.write_all(b"hello world").expect("a write");
        file.seek(SeekFrom::Start(6)).expect("a place");
        file.write_all(b"there").expect("an overwrite");
        file.sync_all().expect("a sync");
        File::options().append(true).open(&path).expect("a file").write_all(b"!\n").expect("an append");
        assert_eq!(fs::read(&path).expect("a file"), b"hello there!\n");
        file.set_len(5).expect("a cut");
        file.set_len(8).expect("a gap");
        assert_eq!(fs::read(backing.join("file")).expect("it is in the backing folder"), b"hello\0\0\0");
        assert_eq!(file.metadata().expect("it is there").len(), 8);

        let folder = mounted.join("folder");
        fs::create_dir(&folder).expect("a folder");
        fs::rename(&path, folder.join("moved")).expect("a new name");
        fs::hard_link(folder.join("moved"), mounted.join("twin")).expect("a second name");
        std::os::unix::fs::symlink("folder/moved", mounted.join("pointer")).expect("a pointer");
        assert_eq!(fs::read(mounted.join("pointer")).expect("it leads there"), b"hello\0\0\0");
        assert_eq!(fs::read_link(mounted.join("pointer")).expect("a pointer"), Path::new("folder/moved"));
        let refused = fs::remove_dir(&folder).expect_err("it is not empty");
        assert_eq!(refused.raw_os_error(), Some(libc::ENOTEMPTY));
        fs::write(mounted.join("other"), b"other").expect("a file");
        fs::rename(mounted.join("other"), mounted.join("twin")).expect("it takes its place");
        assert_eq!(fs::read(mounted.join("twin")).expect("a file"), b"other");
        fs::remove_file(folder.join("moved")).expect("it goes");
        assert_eq!(
            file.metadata().expect("it is open").len(),
            8,
            "an open file can be used after its removal"
        );
        fs::remove_dir(&folder).expect("it is empty");
        assert_eq!(fs::read(mounted.join("folder/moved")).expect_err("gone").kind(), io::ErrorKind::NotFound);
        fs::remove_file(mounted.join("pointer")).expect("it goes");
        sync_folder(mounted);
        let names: Vec<String> = tree(mounted).into_keys().collect();
        assert_eq!(names, ["twin"], "the controller's own file is not listed");

        // More names than fit into one system call.
        (0..500).for_each(|n| fs::write(mounted.join(format!("n{n:0100}")), b"").expect("a file"));
        assert_eq!(fs::read_dir(mounted).expect("a folder").count(), 501);
    });
}

#[test]
fn names_are_exchanged_and_files_have_attributes_and_owners() {
    use std::os::unix::fs::{MetadataExt, PermissionsExt};
    with_mount(|mounted, _, mount| {
        for name in ["one", "two"] {
            fs::write(mounted.join(name), name).expect("a file");
            File::open(mounted.join(name)).and_then(|file| file.sync_all()).expect("a sync");
        }
        let folder = File::open(mounted).expect("a folder");
        let at = std::os::fd::AsRawFd::as_raw_fd(&folder);
        // SAFETY: the descriptor and the strings outlive the call.
        let exchanged = unsafe {
            libc::syscall(
                libc::SYS_renameat2,
                at,
                c"one".as_ptr(),
                at,
                c"two".as_ptr(),
                libc::RENAME_EXCHANGE,
            )
        };
        assert_eq!((exchanged, fs::read(mounted.join("one")).expect("a file")), (0, b"two".to_vec()));
        mount.lose(Loss::All).expect("a loss");
        assert_eq!(fs::read(mounted.join("one")).expect("a file"), b"one");

        let mut value = [0u8; 8];
        // SAFETY: the descriptor, the strings and the buffer outlive the calls.
        let length = unsafe {
            libc::fsetxattr(at, c"user.term".as_ptr(), c"7".as_ptr().cast(), 1, 0);
            libc::fgetxattr(at, c"user.term".as_ptr(), value.as_mut_ptr().cast(), value.len())
        };
        assert_eq!((length, value[0]), (1, b'7'), "{}", io::Error::last_os_error());

        if rafture_nemesis::hosts::privilege() != rafture_nemesis::hosts::Privilege::Root {
            return skip("only root can be another user");
        }
        for folder in [mounted, mounted.parent().expect("a folder")] {
            fs::set_permissions(folder, fs::Permissions::from_mode(0o777)).expect("a mode");
        }
        let mut touch = std::process::Command::new("touch");
        std::os::unix::process::CommandExt::uid(&mut touch, 1234).arg(mounted.join("own"));
        assert!(touch.status().expect("touch").success());
        assert_eq!(mounted.join("own").metadata().expect("a file").uid(), 1234);
    });
}

/// Prints the cost of the mount. The benchmark `disk` measures it better.
#[test]
fn syncs_through_the_mount_are_compared_with_the_bare_folder() {
    with_mount(|mounted, backing, _| {
        let measure = |folder: &Path| {
            let mut file = File::create(folder.join("syncs")).expect("a file");
            let start = Instant::now();
            let mut count = 0;
            while start.elapsed() < Duration::from_millis(250) {
                file.write_all(&[7; 4096]).and_then(|()| file.sync_data()).expect("a sync");
                count += 1;
            }
            f64::from(count) / start.elapsed().as_secs_f64()
        };
        // In turns, so that other load on the machine affects both.
        let (mut bare, mut through): (Vec<f64>, Vec<f64>) =
            (0..4).map(|_| (measure(backing), measure(mounted))).unzip();
        bare.sort_by(f64::total_cmp);
        through.sort_by(f64::total_cmp);
        println!("syncs a second, best of 4: bare {:.0}, through the mount {:.0}", bare[3], through[3]);
        assert!(through[3] > 0.0);
    });
}

#[test]
fn a_file_without_a_name_can_be_written_and_linked() {
    with_mount(|mounted, _, _| {
        let opened = File::options().write(true).custom_flags(libc::O_TMPFILE).open(mounted);
        let mut file = opened.expect("a file without a name");
        file.write_all(b"scratch").expect("a write");
        assert_eq!(fs::read_dir(mounted).expect("a folder").count(), 0);
        let (unnamed, named) = (format!("/proc/self/fd/{}", file.as_raw_fd()), mounted.join("named"));
        nix::unistd::linkat(AT_FDCWD, &*unnamed, AT_FDCWD, &named, AtFlags::AT_SYMLINK_FOLLOW)
            .expect("a link");
        drop(file);
        assert_eq!(fs::read(named).expect("a file"), b"scratch");
    });
}
