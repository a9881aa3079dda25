// Package memdisk is a file system in memory that crashes on command. It implements disk.FS for tests.
//
// A [Disk] is the device. [Disk.Mount] returns the file system of one process:
//
//   - [Disk.Kill] kills the process: everything it wrote stays, its locks and open files end.
//   - [Disk.Crash] is a loss of power. Each unsynced write is kept, dropped or torn at sectors of 512
//     bytes. Of the unsynced changes to a directory, the first ones are kept and the others dropped.
//     If a file's directory entry is dropped, the file is lost, even if it was synced. Journaling
//     file systems such as ext4 and xfs lose less.
//   - [Disk.OnOp] sets a function that runs before every operation. It may fail the operation, crash
//     the disk, or [Disk.Clone] it to test a crash at that point.
//   - [Disk.Fail] makes operations fail. As on Linux, a failed Sync loses the unsynced data although
//     reads still return it and a later Sync succeeds. A failed write writes its first half.
//   - [Disk.Hang] and [Disk.Fill] make the device block or refuse writes until [Disk.Heal].
//
// The package does not sleep or start goroutines, and works in testing/synctest bubbles.
package memdisk
