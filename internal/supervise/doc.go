// Package supervise runs the child processes of the kith command.
package supervise
