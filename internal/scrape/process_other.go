//go:build !linux

package scrape

// process sends nothing: the metrics of the process come from Linux's /proc.
func (*output) process() {}
