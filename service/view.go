package service

import (
	"maps"
	"slices"
	"time"
)

// View is a service at one moment. The views of one watch may share slices and maps: do not modify
// them.
type View struct {
	// Name is the name of the service.
	Name string `json:"name"`
	// Instances take requests. They are sorted by address, and each address occurs once.
	Instances []Instance `json:"instances"`
	// Withdrawn are the instances that take no requests, each with a reason. It also lists members
	// of the service's group that are not valid registrations. They have no address.
	Withdrawn []Instance `json:"withdrawn"`
	// Fallback has the instances in Withdrawn that have served before, and have not withdrawn on
	// purpose. Try them if no instance serves: a shared dependency can fail all checks while most
	// requests still work.
	Fallback []Instance `json:"fallback,omitempty"`
	// Revision is the cluster's revision when the view was read.
	Revision uint64 `json:"revision"`
	// Stale means that no majority confirms the view, so it may be out of date.
	Stale bool `json:"stale"`
}

// Instance is one registration of a service.
type Instance struct {
	// Address is host:port.
	Address string `json:"address"`
	// Labels are the labels from the instance's [Config].
	Labels map[string]string `json:"labels,omitempty"`
	// Node is the node that has registered the instance, or the agent through which a client has
	// registered it.
	Node string `json:"node"`
	// Reason is why the instance is withdrawn, "" if it is not.
	Reason string `json:"reason,omitempty"`
	// Since is when the instance began to serve or withdrew, by its own clock. It is zero if the
	// instance has not reported that time.
	Since time.Time `json:"since,omitzero"`
}

// Addresses returns the addresses of v.Instances in a new slice.
func (v View) Addresses() []string {
	addresses := make([]string, len(v.Instances))
	for i, instance := range v.Instances {
		addresses[i] = instance.Address
	}
	return addresses
}

// Equal reports whether two views differ in nothing but their revisions.
func (v View) Equal(other View) bool {
	return v.Name == other.Name && v.Stale == other.Stale &&
		slices.EqualFunc(v.Instances, other.Instances, Instance.equal) &&
		slices.EqualFunc(v.Fallback, other.Fallback, Instance.equal) &&
		slices.EqualFunc(v.Withdrawn, other.Withdrawn, Instance.equal)
}

func (i Instance) equal(other Instance) bool {
	return i.Address == other.Address && i.Node == other.Node && i.Reason == other.Reason &&
		i.Since.Equal(other.Since) && maps.Equal(i.Labels, other.Labels)
}
