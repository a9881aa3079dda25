package peers

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
)

// MarshalJSON encodes the list with the unknown keys that it was read with. Info
// is written as it was read unless it was changed.
func (p Peers) MarshalJSON() ([]byte, error) {
	fields := struct {
		Info  any     `json:"info"`
		Peers []*Peer `json:"replicas"`
	}{p.Info, p.Peers}
	var read map[string]any
	if json.Unmarshal(p.info, &read) == nil && reflect.DeepEqual(read, p.Info) {
		fields.Info = p.info // decoding into float64 may have rounded numbers
	}
	return marshalWith(fields, p.extra)
}

// MarshalJSON encodes the peer with the unknown keys that it was read with.
func (p Peer) MarshalJSON() ([]byte, error) {
	type fields Peer // has no MarshalJSON
	members := p.members()
	p.Zone = "" // p.members includes the zone
	return marshalWith(fields(p), members)
}

// marshalWith encodes a struct, and appends further members to the object. The struct must have at
// least one field.
func marshalWith(fields any, extra []member) ([]byte, error) {
	object, err := marshal(fields)
	if err != nil {
		return nil, err
	}
	for _, m := range extra {
		key, err := marshal(m.key)
		if err != nil {
			return nil, err
		}
		object[len(object)-1] = ',' // replaces the closing brace
		object = append(append(append(object, key...), ':'), m.value...)
		object = append(object, '}')
	}
	return object, nil
}

// marshal is json.Marshal without the escapes for HTML, which make descriptions unreadable.
func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// indent is one level of indentation in a file.
const indent = "  "

// encodeFile returns the list as it is written to a file. A list that was read as a bare array is
// written as an array, unless it has gained metadata.
func (p *Peers) encodeFile() ([]byte, error) {
	var content any = p
	if p.bare && len(p.Info) == 0 {
		content = append([]*Peer{}, p.Peers...)
	}
	text, err := marshal(content)
	if err != nil {
		return nil, fmt.Errorf("peers: cannot write the list: %w", err)
	}
	var b bytes.Buffer
	err = json.Indent(&b, text, "", indent)
	b.WriteByte('\n')
	return b.Bytes(), err
}
