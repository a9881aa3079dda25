// Package kithgrpc lets gRPC clients call the services that are registered in a kith cluster.
//
//	conn, err := grpc.NewClient("kith:///api",
//		grpc.WithResolvers(kithgrpc.NewResolver(node.Services())),
//		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`),
//		grpc.WithTransportCredentials(credentials),
//	)
//
// Servers need nothing from this package: they register their addresses with package service.
// To stop, a server closes its registration, waits a second for the clients to notice, and then calls
// GracefulStop. Package replica takes these steps if you set its Linger; see its method Accept.
//
// Without round_robin, gRPC calls only one instance. TLS certificates must name the service, unless
// you set grpc.WithAuthority. If no address is left, calls fail with Unavailable, and "kith services"
// says why. Give servers a health check: without one, an instance can stay registered while it is
// down, and gRPC's backoff then delays new calls to it after it recovers.
//
// [NewResolver] describes targets with labels, and what a connection does in an outage.
package kithgrpc
