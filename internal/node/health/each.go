package health

var (
	// A key of `Each` keeps changing right after its call starts, so its calls wait.
	keyRestless = kind{"key-restless", warning, aboutShards, 0}
)

// restlessKeys reports the keys of Each that restart their calls all the time.
func (d *diagnosis) restlessKeys(n *Node) {
	for _, k := range n.RestlessKeys {
		d.add(keyRestless, n.Status.Name, "the key %.100q of %q keeps changing, so its calls start after a pause", k.Key, k.Set).
			of(k.Set).
			remedy("if the function writes its own key, keep its results under another prefix")
	}
}
