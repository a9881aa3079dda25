package supervise

import "time"

// ownSession stands for the session of this process.
const ownSession = 0

// processInfo describes a process that has not ended.
type processInfo struct {
	id, parent, group int
	started           string // distinguishes processes with the same ID; never empty
	mark              string // the value of markVariable
	holder            bool   // it is the holder of another kith command
}

// processTable lists the processes of a session. Concurrent callers share the work, because the
// commands of hundreds of shards can end at once.
type processTable struct {
	session int
	latest  chan processList // empty during a read
}

type processList struct {
	began     time.Time
	processes []processInfo
}

func newProcessTable(session int) *processTable {
	t := &processTable{session: session, latest: make(chan processList, 1)}
	t.latest <- processList{}
	return t
}

// read returns a list that is no older than the call. Do not modify it.
func (t *processTable) read() []processInfo {
	called := time.Now()
	list := <-t.latest
	if !list.began.After(called) {
		list.began = time.Now()
		list.processes = listProcesses(t.session)
	}

	t.latest <- list
	return list.processes
}
