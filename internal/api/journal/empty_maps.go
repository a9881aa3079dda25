package journal

import (
	"encoding/json"
	"reflect"
)

// withEmptyMaps returns data, the JSON of v, with the empty maps that the tag omitempty has left out.
// Every release then decodes them as empty maps, and not as nil.
func (of shape) withEmptyMaps(v reflect.Value, data json.RawMessage) json.RawMessage {
	if of.flat[v.Type()] || isLeaf(v) {
		return data
	}

	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		return of.withEmptyMaps(v.Elem(), data)
	case kind != reflect.Struct && of.flat[v.Type().Elem()]:
	case kind == reflect.Struct || kind == reflect.Map:
		var members map[string]json.RawMessage
		if json.Unmarshal(data, &members) == nil && members != nil {
			of.addEmptyMaps(v, members)
			data, _ = json.Marshal(members)
		}
	default:
		var elements []json.RawMessage
		if json.Unmarshal(data, &elements) == nil && len(elements) == v.Len() {
			for i, element := range elements {
				elements[i] = of.withEmptyMaps(v.Index(i), element)
			}
			data, _ = json.Marshal(elements)
		}
	}
	return data
}

// addEmptyMaps is withEmptyMaps for the members of a struct or a map.
func (of shape) addEmptyMaps(v reflect.Value, members map[string]json.RawMessage) {
	for s := range steps(v) {
		part, name, inline := s.in(v), "", false
		if v.Kind() == reflect.Map {
			name = keyText(s.key)
		} else {
			name, inline = jsonName(v.Type().Field(s.index))
		}

		switch member, found := members[name]; {
		case s.isHidden():
		case inline:
			if part = reflect.Indirect(part); part.IsValid() {
				of.addEmptyMaps(part, members)
			}
		case found:
			members[name] = of.withEmptyMaps(part, member)
		case part.Kind() == reflect.Map && !part.IsNil() && part.Len() == 0:
			members[name] = jsonOf(part)
		}
	}
}
