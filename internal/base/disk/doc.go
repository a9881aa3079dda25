// Package disk is the interface between kith and the file system: the few operations that durable
// state needs, each with its guarantee about crashes. Tests replace the file system with an
// in-memory file system that can simulate a power loss (memdisk).
//
// # What survives a crash
//
// Two things become durable separately:
//
//   - the content of a file, when [File.Sync] returns;
//   - the names in a directory (creation, renaming, removal), when [FS.SyncDir] returns.
//
// Until then, a crash may lose any part of these changes. Of the unsynced writes, any subset of the
// 512-byte sectors can survive. Of the unsynced changes to names, the earliest ones survive. A file
// is lost if its name was not synced, even if its content was. [WriteFile] does all of this for a
// small file.
//
// When [File.Sync] fails, the data may be lost even though reads still return it and a later Sync
// succeeds: the system drops such pages and reports the error once. The file must not be used
// again (S4), with one exception: if the error is temporary ([IsTemporary]), as on a
// full btrfs, a caller that still has all unsynced data in memory may write it again and sync again.
package disk
