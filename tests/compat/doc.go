// Package compat checks that programs and data of earlier releases keep working. Each release has
// a directory of baselines in the top-level testdata directory; its README describes them.
//
// The tests fail if something in a baseline is missing or has changed. Additions pass.
// TestPrograms and TestPrevious compare behaviour with the releases in the git history.
//
// The package is a module of its own, so that users of kith do not depend on apidiff. It imports
// nothing of kith: it reads the source and runs the commands, so it can describe any release.
package compat
