// Package install tests the ways to install kith, outside the checkout: with the go command from a
// clone, and from the files of "make dist".
package install
