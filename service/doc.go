// Package service lets programs announce their addresses, and find each other. The methods Services
// of kith.Node and of client.Client return a [Registry].
//
//	registration, err := node.Services().Register(ctx, "api", service.Config{
//		Address: "10.0.0.7:8080",
//		Labels:  map[string]string{"version": "2"},
//		Health:  db.PingContext,
//	})
//	if err != nil { … }
//	defer registration.Close()
//
// A registration returns by itself after a partition, a lost session or a restart of its agent.
// While its health function fails it is withdrawn: lists show it apart from the others, with the
// reason. Any node or client can follow the instances of a service:
//
//	for view, err := range node.Services().Watch(ctx, "api") {
//		if err != nil { … }
//		balancer.Set(view.Addresses())
//	}
//
// A watch keeps its last list while the cluster has no majority, and marks it with [View.Stale].
//
// The instances of a service are the members of the group "service/NAME". So one that crashes or is
// cut off is listed until its session ends. Callers must expect an address that does not answer.
package service
