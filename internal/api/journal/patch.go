package journal

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sort"
	"strconv"
)

// patchMark begins a record with a patch. No event begins with it. See the package's comment.
const patchMark = "="

// maxPatched bounds the numbers of a patch, so that their sums fit into an int of 32 bits.
const maxPatched = 1 << 30

var errPatch = errors.New("its patch is damaged, or does not fit the state before it")

func isPatch(record []byte) bool { return bytes.HasPrefix(record, []byte(patchMark)) }

// patchHead returns the mark and the checksum that begin any patch whose output is text.
func patchHead(text []byte) []byte {
	return fmt.Appendf(nil, "%s%08x ", patchMark, crc32.Checksum(text, crc32.MakeTable(crc32.Castagnoli)))
}

// makePatch returns the patch that turns old into next.
func makePatch(old, next []byte) []byte {
	patch, matches := patchHead(next), findMatches(old, next)
	for i, m := range matches {
		end := len(next)
		if i+1 < len(matches) {
			end = matches[i+1].next
		}

		added := next[m.next+m.length : end]
		patch = strconv.AppendInt(patch, int64(m.old), 10)
		patch = strconv.AppendInt(append(patch, ','), int64(m.length), 10)
		patch = strconv.AppendInt(append(patch, ','), int64(len(added)), 10)
		patch = append(append(patch, ':'), added...)
	}
	return patch
}

// piece is a part of a patch's output: text or, if that is nil, a range of the input.
type piece struct {
	offset, length int
	text           []byte
}

// slice returns the bytes of p from begin to end.
func (p piece) slice(begin, end int) piece {
	if p.text != nil {
		p.text = p.text[begin:end]
	}
	return piece{p.offset + begin, end - begin, p.text}
}

// parsePatch returns the pieces of a patch. Their ranges ascend and do not overlap, so the output is
// never larger than the input and the patch together.
func parsePatch(patch []byte) (pieces []piece, _ error) {
	_, rest, found := bytes.Cut(patch, []byte(" "))
	if !found || !isPatch(patch) {
		return nil, errPatch
	}

	for used := 0; len(rest) > 0; {
		var numbers [3]int
		for i, separator := range []string{",", ",", ":"} {
			digits, after, found := bytes.Cut(rest, []byte(separator))
			number, err := strconv.ParseUint(string(digits), 10, 32)
			if !found || err != nil || number >= maxPatched {
				return nil, errPatch
			}
			numbers[i], rest = int(number), after
		}

		offset, length, size := numbers[0], numbers[1], numbers[2]
		if offset < used || offset+length >= maxPatched || size > len(rest) {
			return nil, errPatch
		}
		if length > 0 {
			pieces = append(pieces, piece{offset: offset, length: length})
		}
		if size > 0 {
			pieces = append(pieces, piece{length: size, text: rest[:size]})
		}
		used, rest = offset+length, rest[size:]
	}
	return pieces, nil
}

// compose merges one or more patches into a single patch with the same effect. It merges them in
// pairs, as a merge sort does. Applying the patches one by one would copy the whole state for each
// patch.
func compose(patches [][]piece) ([]piece, error) {
	if len(patches) == 1 {
		return patches[0], nil
	}

	first, err := compose(patches[:len(patches)/2])
	if err != nil {
		return nil, err
	}
	second, err := compose(patches[len(patches)/2:])
	if err != nil {
		return nil, err
	}

	merged := make([]piece, 0, len(first)+len(second))
	start := 0 // of first[0] in the output of first
	for _, p := range second {
		if p.text != nil {
			merged = append(merged, p)
			continue
		}

		for at, end := p.offset, p.offset+p.length; at < end; {
			switch {
			case len(first) == 0:
				return nil, errPatch
			case start+first[0].length <= at:
				start, first = start+first[0].length, first[1:]
			default:
				part := first[0].slice(at-start, min(end-start, first[0].length))
				merged, at = append(merged, part), at+part.length
			}
		}
	}
	return merged, nil
}

// applyPatches returns text after all patches, and checks it against the checksum of the last one.
func applyPatches(text []byte, patches [][]byte) ([]byte, error) {
	if len(patches) == 0 {
		return text, nil
	}

	all := [][]piece{{{length: len(text), text: text}}}
	for _, patch := range patches {
		pieces, err := parsePatch(patch)
		if err != nil {
			return nil, err
		}
		all = append(all, pieces)
	}
	pieces, err := compose(all)
	if err != nil {
		return nil, err
	}

	parts := make([][]byte, len(pieces))
	for i, p := range pieces {
		parts[i] = p.text
	}
	if text = slices.Concat(parts...); !bytes.HasPrefix(patches[len(patches)-1], patchHead(text)) {
		return nil, errPatch
	}
	return text, nil
}

// applyRecords returns text after the patches of records, with their receipts. If a record is
// damaged, it returns the result of the records before it. applied is the number of records that
// were applied.
func applyRecords(text []byte, records [][]byte) (_ []byte, receipts []*receipt, applied int) {
	var patches [][]byte
	var added [][]*receipt
	for _, record := range records {
		patch, receipts, err := cutReceipts(record)
		if err != nil {
			break
		}
		patches, added = append(patches, patch), append(added, receipts)
	}

	patched, err := applyPatches(text, patches)
	if err != nil {
		patches = patches[:sort.Search(len(patches), func(i int) bool {
			_, err := applyPatches(text, patches[:i+1])
			return err != nil
		})]
		patched, _ = applyPatches(text, patches) // the search has tried these
	}
	return patched, slices.Concat(added[:len(patches)]...), len(patches)
}
