package kithtype

// MessageClients lists the ZeroMQ clients that may connect to a cluster's message ports.
type MessageClients struct {
	// ServerKey is the nodes' public CURVE key, which every client needs. It is empty if the cluster
	// has no key. Clients have no names then.
	ServerKey string `json:"server_key"`
	// Clients is sorted by name.
	Clients []MessageClient `json:"clients"`
	// Ignoring names the nodes whose release admits only the clients in their own settings. Their
	// settings and connections are not known.
	Ignoring []string `json:"ignoring"`
	// Silent names the nodes that have not answered. Their settings and connections are not known.
	Silent []string `json:"silent"`
	// Behind names the nodes that have not applied the change yet. It is empty in a listing.
	Behind []string `json:"behind"`
}

// MessageClient is a program that connects with ZeroMQ sockets.
type MessageClient struct {
	// Name is what handlers see in transport.Message.Client.
	Name string `json:"name"`
	// Key is the public CURVE key with which the client was added to the cluster. It is empty if only
	// settings admit the client.
	Key string `json:"key,omitempty"`
	// Settings names the nodes whose own settings admit this name, with the keys that
	// `kith keygen curve` derives.
	Settings []string `json:"settings"`
	// Connections is the number of the client's connections, by node. Nodes without one are omitted.
	Connections map[string]int `json:"connections"`
}
