package proposal

import (
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// Command is a *statepb.Command without a sequence number.
type Command interface {
	SizeVT() int
	MarshalToSizedBufferVT(dst []byte) (int, error)
}

// The maximum overhead of a batch in bytes: once for the batch, and once for each command.
const (
	batchOverhead   = 2 * (1 + binary.MaxVarintLen64)
	commandOverhead = 1 + binary.MaxVarintLen32 + 1 + binary.MaxVarintLen64
)

func appendBatchHeader(dst []byte, proposer, low uint64) []byte {
	dst = protowire.AppendTag(dst, 1, protowire.VarintType)
	dst = protowire.AppendVarint(dst, proposer)
	dst = protowire.AppendTag(dst, 2, protowire.VarintType)
	return protowire.AppendVarint(dst, low)
}

// appendTo appends the call's command with its sequence number to a batch.
func (c *Call) appendTo(batch []byte) []byte {
	size := c.item.Size
	batch = protowire.AppendTag(batch, 3, protowire.BytesType)
	batch = protowire.AppendVarint(batch, uint64(size+1+protowire.SizeVarint(c.seq)))

	start := len(batch)
	batch = slices.Grow(batch, size)[:start+size]
	_, _ = c.command.MarshalToSizedBufferVT(batch[start:]) // cannot fail

	// Protobuf fields can have any order.
	batch = protowire.AppendTag(batch, 1, protowire.VarintType)
	return protowire.AppendVarint(batch, c.seq)
}
