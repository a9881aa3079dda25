// Package install tests kith outside the checkout: its installation with the go command and from the
// files of "make dist", and the manual's procedures on machines with systemd.
package install
