// Package gossip compares kith's membership with plain memberlist and its LAN defaults, on the same
// simulated network with the same packet loss, in virtual time. A packet takes 0.5 to 1.5 ms,
// and 5 % are lost. Times are medians of five, and kills are at least -settle apart. kith probes every
// 500 ms, and memberlist every second.
//
//	go test -v -timeout 60m ./gossip            (5 and 50 nodes)
//	go test -v -timeout 60m ./gossip -args -big (also 200 nodes)
//
// False positives are counted for a virtual minute, or for the time that -quiet sets.
//
// It prints a line "<name>: kith <x> memberlist <y> ratio <r>" for each metric. A ratio above 1 means
// that kith is better.
package gossip
