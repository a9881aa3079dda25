package replica

// Constructors of types in public packages. They are not part of the API, so that users get these values
// only from a kith.Node. The packages set them when the program starts.
var (
	NewStore any // func(Replica) *kv.Store
	NewLock  any // func(*queue.Manager, string, ...lock.Option) *lock.Lock
	NewGroup any // func(manager *queue.Manager, pid uint32, name string, options ...group.Option) *group.Group
)
