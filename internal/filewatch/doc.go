// Package filewatch follows files and directories: with notifications of the system (fsnotify)
// where they work, and by polling.
//
// [Follow] delivers the content of a file when it is complete. [Watcher] only says when to look.
//
// # Notifications
//
// A watch of the system follows an inode, not a name. So a Watcher watches each directory that
// decides which file a path names: that of the file, those of the symbolic links on the way, or the
// last one that exists. It also watches the file, because writes through a bind mount or another
// hard link notify another directory. All Watchers of a process share one inotify instance.
//
// # Polling
//
// Network file systems send no notifications and do not say so. Therefore slow polling always
// runs. Fast polling replaces notifications
//
//   - on macOS and the BSDs, where watching a directory would drop the program's locks on its files;
//   - while the system refuses them, for example at the limits of inotify;
//   - for a while in a directory whose other files change so often that their notifications cost
//     more than polling;
//   - in a bubble of testing/synctest, whose clock does not wait for the system.
package filewatch
