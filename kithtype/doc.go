// Package kithtype has the types that a node and the HTTP client share. It imports only the
// standard library, so a program can use them without linking a node.
//
// Package kith has aliases for [Outcome] and [TimelineKind], and package membership for
// [Incarnation] and [MemberStatus].
//
// The structs are the JSON forms in which nodes report their state to each other and to clients.
// Package kith declares structs with the same names and fields. A program that runs a node uses
// those, and a program that uses package client meets the ones here.
package kithtype
