package statedir

// PeersBaseFile, in a state directory, has the peers list that the node has read last (S18).
const PeersBaseFile = "peers-read.json"

// AddressesFile is the file in a state directory that has the addresses at which the nodes of its
// cluster have run (S23).
const AddressesFile = "addresses.json"
