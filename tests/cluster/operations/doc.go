// Package operations tests what operators do and see: stops and deployments, backups, doctor, the
// timeline, and nodes whose program is busy or blocked.
package operations
