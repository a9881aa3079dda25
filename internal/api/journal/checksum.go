package journal

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"reflect"
	"unicode/utf8"
)

// An event is stored before it is applied. So each record has the checksum of the results of the
// record before it, if the same owner has written both, and every replay compares them.

// checksum summarizes the results of one record. The zero value is for no results.
type checksum uint32

// A checksum is stored as 16 bits, in a last line of spaces and tabs. Earlier releases skip a line
// of white space, and refuse every other addition to a record.
const checksumBits, checksumBytes = 16, 1 + checksumBits

// appendTo appends the line of the checksum to a record.
func (c checksum) appendTo(record []byte) []byte {
	record = append(record, '\n')
	for bit := range checksumBits {
		record = append(record, " \t"[(c^c>>checksumBits)>>bit&1])
	}
	return record
}

// contradicts reports whether a record has another checksum than c.
func (c checksum) contradicts(record []byte) bool {
	line := record[max(len(record)-checksumBytes, 0):]
	if len(line) < checksumBytes || string(bytes.TrimRight(line, " \t")) != "\n" {
		return false
	}
	return !bytes.Equal(line, c.appendTo(make([]byte, 0, checksumBytes)))
}

// resultKind says how the results of a function enter a checksum.
type resultKind int

const (
	noResults resultKind = iota
	exactResults
	// unorderedResults have a part that encodes itself, and may write a set in any order.
	unorderedResults
)

// resultKindOf returns the kind of a type of results, which is nil for a function without any.
func resultKindOf(t reflect.Type) resultKind {
	switch {
	case t == nil || t.Size() == 0:
		return noResults
	case shapeOf(t).unordered:
		return unorderedResults
	}
	return exactResults
}

// add returns the checksum after one more result. That must not depend on the release of Go, so the
// replacement character counts without its escape.
func (k resultKind) add(c checksum, result []byte) checksum {
	if escape := []byte(`\ufffd`); bytes.Contains(result, escape) {
		result = bytes.ReplaceAll(result, escape, []byte(string(utf8.RuneError)))
	}

	var digest uint32
	table := crc32.MakeTable(crc32.Castagnoli) // which is built once
	if k == unorderedResults {
		for _, b := range result {
			digest += table[b] * table[b] // sums of the entries themselves are often equal
		}
	} else {
		digest = crc32.Checksum(result, table)
	}

	const prime = 16777619
	return c*prime + checksum(digest)
}

// otherResults describes a replay in which the events from first to last, counted from 1, have not
// all had their acknowledged results.
func otherResults(first, last int) string {
	events := fmt.Sprint("event ", first)
	if last > first {
		events = fmt.Sprintf("events %d to %d", first, last)
	}
	return "a replay differs from what was acknowledged for " + events + "; either the program has changed, or its function is not deterministic"
}
