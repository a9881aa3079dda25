// Package discovery tests how nodes find each other: joining, bootstrap without a peers file, DNS,
// addresses that move or are reused, restores at new addresses, and membership and tags.
package discovery
