// Package election decides how long a member waits for a leader or a majority, and when it campaigns.
package election
