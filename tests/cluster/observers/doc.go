// Package observers tests observers: their start, their calls and messages, how they follow voters
// that move, and large fleets.
package observers
