package maps

import (
	"internal/abi"
	"unsafe"
)

// seededHash ignores the map's seed. Addresses differ between runs, so all keys that can contain one
// have the same hash. Such a map is searched linearly, and must fit into one table.
func seededHash(typ *abi.MapType, key unsafe.Pointer, _ uintptr) uintptr {
	if comparesAddresses(typ.Key) {
		return 0
	}
	return typ.Hasher(key, 0)
}

func comparesAddresses(t *abi.Type) bool {
	if !t.Pointers() || t.Kind() == abi.String {
		return false
	}

	switch t.Kind() {
	case abi.Array:
		return comparesAddresses(t.Elem())
	case abi.Struct:
		for _, field := range t.StructType().Fields {
			if comparesAddresses(field.Typ) {
				return true
			}
		}
		return false
	}
	return true
}
