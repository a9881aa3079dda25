package kith

import "github.com/kith-go/kith/service"

// Services returns the registry with which programs announce their addresses, and find each other.
// The instances that this node registers end with it. While one is withdrawn or not registered,
// [Status] reports that as a problem.
func (n *Node) Services() *service.Registry { return n.services.Registry }
