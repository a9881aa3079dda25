// Package windows tests the README's program and the kith command as Windows processes.
//
// The script "run" builds both, and runs the test under Wine. On Windows itself, set
// KITH_TEST_PROGRAMS to a directory with hello.exe and kith.exe.
package windows
