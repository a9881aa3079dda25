// Package api tests what programs call on nodes and clients: keys, counters, TTLs and agreed time,
// locks, sessions and the crash detection that ends them, journals, messages, options, quotas and
// feature levels.
package api
