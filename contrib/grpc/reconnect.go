package kithgrpc

import (
	"time"

	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/resolver"

	"github.com/kith-go/kith/service"
)

// gRPC waits up to two minutes before it dials a failed address again, and a resolver cannot end that
// wait. But gRPC treats an address with different attributes as a new address. So each address has a
// generation: the number of connection failures before its instance last began to serve. Without a
// failure the number stays the same, and so does the connection.

// generationKey is the key of the attribute that holds the generation.
type generationKey struct{}

// endpoint is an address that gRPC has received.
type endpoint struct {
	serves     bool
	since      time.Time
	generation uint64
}

// endpoints holds the endpoints of one connection, by address.
type endpoints map[string]endpoint

// next returns the endpoints for the addresses in use and the instances that serve.
func (all endpoints) next(addresses []string, serving []service.Instance, failures uint64) endpoints {
	next := make(endpoints, len(addresses))
	for _, address := range addresses {
		next[address] = endpoint{generation: all[address].generation}
	}

	for _, instance := range serving {
		e := all[instance.Address]
		if !e.serves || !e.since.Equal(instance.Since) {
			e = endpoint{serves: true, since: instance.Since, generation: failures}
		}
		next[instance.Address] = e
	}
	return next
}

// address returns an address in the form for gRPC.
func (all endpoints) address(address string) resolver.Address {
	return resolver.Address{Addr: address, Attributes: attributes.New(generationKey{}, all[address].generation)}
}
