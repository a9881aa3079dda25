// Package plan decides which worker gets which shard.
package plan
