package statedir

// PeersBaseFile, in a state directory, has the peers list that the node has read last (S18).
const PeersBaseFile = "peers-read.json"
