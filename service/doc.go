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
// While its health function fails it is withdrawn: lists show it separately from the other
// instances, with the reason. Any node or client can follow the instances of a service:
//
//	for view, err := range node.Services().Watch(ctx, "api") {
//		if err != nil { … }
//		balancer.Set(view.Addresses())
//	}
//
// An instance is also withdrawn while its node or agent drains, if another instance serves. It then
// stays in [View.Fallback].
//
// A watch keeps its last list while the cluster has no majority, and marks it with [View.Stale].
// Keep using those addresses. An empty list always means that the service has no instances.
//
// The instances of a service are the members of the group "service/NAME". Close and kith's
// Node.Leave remove an instance at once. An instance that crashes or is cut off is listed until its
// session ends, so callers must expect an address that does not answer. After an outage of the
// majority, instances can be missing for a moment.
//
// Module contrib/grpc has a resolver for gRPC.
//
// # Other programs
//
// "kith services register" keeps an address registered while a command runs. Under systemd, give it
// KillMode=mixed. An instance that fails its --check stays in [View.Fallback].
//
// Over HTTP, GET /services/NAME returns a [View], or streams the views. Without a majority the status
// is 503, unless you pass stale=true. To register, open a session, and POST this to
// /groups/service/NAME:
//
//	{"address": "10.0.0.9:6379", "labels": {"role": "replica"}}
//
// Renew the session, and join again when it has ended. To withdraw, PUT the same body with a reason,
// as in "withdrawn": "loading". Add "fallback": true to stay in the fallback. An agent's reverse
// proxy at /services hides the routes below that path.
//
// # Prometheus
//
// Prometheus finds the instances through any agent, with the read-only token:
//
//	scrape_configs:
//	  - job_name: api
//	    http_sd_configs:
//	      - url: http://10.0.0.1:2033/prometheus-sd/api
//	        refresh_interval: 15s
//	        authorization:
//	          type: Bearer
//	          credentials_file: /etc/prometheus/kith.token
//	    relabel_configs:
//	      - source_labels: [__meta_kith_node]
//	        target_label: node
//	      # Keep the prefix label_, or an instance could overwrite job and __address__.
//	      - action: labelmap
//	        regex: __meta_kith_(label_.+)
//	      # Scrape another port if the instance has the label metrics_port.
//	      - source_labels: [__address__, __meta_kith_label_metrics_port]
//	        regex: '(.+):\d+;(\d+)'
//	        replacement: $1:$2
//	        target_label: __address__
//
// /prometheus-sd lists all services, with the label __meta_kith_service. The parameter withdrawn=true
// includes withdrawn instances, marked by __meta_kith_withdrawn. While an agent is down or has no
// majority, Prometheus keeps that agent's last targets.
//
// When an instance dies, its series "up" disappears instead of becoming 0. So alert on
//
//	count(up{job="api"}) < 2 or absent(up{job="api"})
package service
