package membership

import (
	"encoding/binary"
	"math"

	"github.com/hashicorp/serf/coordinate"
)

// The answer to a probe carries the coordinate of its sender: payloadVersion, then a wireCoordinate
// in big-endian order.
const (
	payloadVersion = 1
	dimensions     = 8

	// maxSeconds bounds each part of a coordinate. serf ignores longer round trips.
	maxSeconds = 10
	// maxError is the uncertainty of a coordinate that is not based on any measurement.
	maxError = 1.5
)

// wireCoordinate is a coordinate of fixed size. All fields but Error are in seconds.
type wireCoordinate struct {
	Vec        [dimensions]float64
	Error      float64
	Adjustment float64
	Height     float64
}

func encodeCoordinate(c *coordinate.Coordinate) []byte {
	payload, _ := binary.Append([]byte{payloadVersion}, binary.BigEndian, wireCoordinate{
		Vec:        [dimensions]float64(c.Vec),
		Error:      c.Error,
		Adjustment: c.Adjustment,
		Height:     c.Height,
	}) // cannot fail
	return payload
}

// decodeCoordinate returns nil unless payload holds a valid coordinate.
func decodeCoordinate(payload []byte) *coordinate.Coordinate {
	if len(payload) == 0 || payload[0] != payloadVersion {
		return nil
	}

	var wire wireCoordinate
	if n, err := binary.Decode(payload[1:], binary.BigEndian, &wire); err != nil || n != len(payload)-1 {
		return nil
	}

	c := &coordinate.Coordinate{
		Vec:        wire.Vec[:],
		Error:      wire.Error,
		Adjustment: wire.Adjustment,
		Height:     wire.Height,
	}
	if !isValid(c) {
		return nil
	}
	return c
}

// isValid reports whether all parts of c are in range. NaN is out of range.
func isValid(c *coordinate.Coordinate) bool {
	valid := 0 <= c.Error && c.Error <= maxError &&
		0 <= c.Height && c.Height <= maxSeconds &&
		math.Abs(c.Adjustment) <= maxSeconds

	for _, x := range c.Vec {
		valid = valid && math.Abs(x) <= maxSeconds
	}
	return valid
}
