//! A [`Disk`] that can lose its power, and with it the writes that were not synced.
//!
//! In real time it is an ext4 file system on a loop device. A copy of its image, taken while it is mounted,
//! has only what the kernel has written to the device. In a simulation, the simulator loses the writes.

use orion_simulator::control::Simulation;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use tempfile::TempDir;

/// The image is sparse. A server's page cache on disk needs 3 GiB of free space.
const IMAGE_BYTES: u64 = 6 << 30;

const CONTROL: &str = "unsynced";

pub struct Disk {
    at: PathBuf,
    /// The folder of the image, in real time.
    image: Option<TempDir>,
}

fn run(command: &mut Command) -> Result<(), String> {
    let output = command
        .output()
        .map_err(|error| format!("{command:?}: {error}"))?;
    let complaint = String::from_utf8_lossy(&output.stderr);
    (output.status.success().then_some(())).ok_or_else(|| format!("{command:?}: {complaint}"))
}

impl Disk {
    /// Says why there are no such disks, as for a user who is not root.
    pub fn check_support() -> Result<(), String> {
        static SUPPORT: LazyLock<Result<(), String>> = LazyLock::new(|| {
            let folder = tempfile::tempdir().expect("a folder");
            Disk::create(folder.path()).map(drop)
        });
        SUPPORT.clone()
    }

    /// Mounts an empty disk at a new folder.
    pub fn create(at: &Path) -> Result<Disk, String> {
        std::fs::create_dir_all(at).expect("a folder");
        let at = at.to_owned();
        if Simulation::current().is_some() {
            return Ok(Disk { at, image: None });
        }
        let folder = tempfile::tempdir().expect("a folder");
        let image = folder.path().join("image");
        let sized = File::create(&image).and_then(|file| file.set_len(IMAGE_BYTES));
        sized.expect("an image");
        let options = [
            "-q",
            "-N",
            "40000",
            "-J",
            "size=16",
            "-E",
            "lazy_itable_init,lazy_journal_init",
        ];
        run(Command::new("mkfs.ext4").args(options).arg(&image))?;
        mount(&image, &at)?;
        Ok(Disk {
            at,
            image: Some(folder),
        })
    }

    /// Loses the unsynced writes. The processes that use the disk must have been killed.
    pub fn cut_power(&self) {
        let Some(folder) = &self.image else {
            let simulation = Simulation::current().expect("a simulation");
            simulation.cut_power(&self.at).expect("the power is cut");
            return;
        };
        let (image, copy) = (folder.path().join("image"), folder.path().join("copy"));
        let control = self.at.join(CONTROL);
        std::fs::write(&control, CONTROL).expect("written");
        // A copy that the kernel writes to meanwhile could mix two states, which no power cut does.
        let written_at = || {
            image
                .metadata()
                .and_then(|image| image.modified())
                .expect("its time")
        };
        loop {
            let before = written_at();
            run(Command::new("cp").arg("--sparse=always").args([&image, &copy])).expect("copied");
            if written_at() == before {
                break;
            }
        }
        run(Command::new("umount").arg(&self.at)).expect("unmounted");
        std::fs::rename(copy, &image).expect("renamed");
        mount(&image, &self.at).expect("mounted");
        let survivor = std::fs::read_to_string(&control).unwrap_or_default();
        assert_ne!(survivor, CONTROL, "the cut has lost no unsynced write");
        // It may be gone altogether.
        let _ = std::fs::remove_file(control);
    }
}

fn mount(image: &Path, at: &Path) -> Result<(), String> {
    run(Command::new("mount")
        .args(["-o", "loop,noinit_itable"])
        .args([image, at]))
}

impl Drop for Disk {
    fn drop(&mut self) {
        if self.image.is_some() {
            // A failed cut may have left it unmounted.
            let _ = run(Command::new("umount").arg("--lazy").arg(&self.at));
        }
    }
}
