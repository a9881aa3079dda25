// Package filewatch follows files and directories. One loop polls them, and notifications of the
// system (fsnotify) wake it early.
//
// [Follow] delivers the content of a file when it is complete. [Watcher] only signals when to check
// the files.
//
// Notifications cover each file and its directory. The next poll finds all other changes: a link in
// another directory, or a write to a network file system. Polling is faster while there are no
// notifications:
//
//   - on macOS and the BSDs, where watching a directory would drop the program's locks on its files;
//   - while the system refuses them, for example at the limits of inotify;
//   - while other files in the directory change so often that polling is cheaper;
//   - in a bubble of testing/synctest, whose clock does not wait for the system.
package filewatch
