package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const (
	// workers is the number of worker processes.
	workers = 6
	// allWorkers is the set of them.
	allWorkers = workerSet(1<<workers - 1)

	// settleTimeout limits how long shards may move. ckit suspects a worker for up to two minutes.
	settleTimeout = 150 * time.Second
	// quiet is how long no shard must have moved before an event counts as over.
	quiet = 200 * time.Millisecond
)

// cluster is a running system: its workers, and what their journals say.
type cluster struct {
	system     string
	program    string // another build of the benchmark, "" for this one
	profile    string // the directory for CPU profiles, "" for none
	supervisor *harness.Supervisor
	members    []harness.Member // the workers, followed by the servers of etcd
	processes  []*harness.Child // in the same order
	journals   []*journalReader

	job     workJob   // of workers that start
	working workerSet // the workers that should have shards
	owners  *ownership
	records []record  // since they were last cleared
	changed time.Time // when a change of owners was last read
}

// startCluster starts the processes of a system. They do not take shards yet. The caller must
// close the cluster, also after an error.
func (b *bench) startCluster(system string, shards int) (*cluster, error) {
	return b.startWorkers(system, shards, workers)
}

// startWorkers is startCluster for size workers. Only kith can have another size than workers.
func (b *bench) startWorkers(system string, shards, size int) (*cluster, error) {
	c := &cluster{system: system, profile: b.Profile, supervisor: b.supervisor, owners: &ownership{claims: make([]workerSet, shards)}}
	if system == harness.Baseline {
		c.system, c.program, c.profile = "kith", b.against, ""
	}
	if err := c.prepare(b.dir, size); err != nil {
		return c, err
	}

	for i := range c.members {
		if err := c.launch(i); err != nil {
			return c, err
		}
	}
	for _, p := range c.processes {
		if err := p.Ready(harness.StartTimeout); err != nil {
			return c, err
		}
	}
	return c, nil
}

// prepare chooses the ports of the members, and creates their directories and journals.
func (c *cluster) prepare(parent string, size int) error {
	if c.system == "etcd" {
		size += harness.ClusterSize
	}

	ports, err := harness.FreePorts(2 * size)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, c.system)
	if err != nil {
		return err
	}

	c.processes = make([]*harness.Child, size)
	for i := range size {
		name := fmt.Sprintf("%s-%d", c.system, i)
		m := harness.Member{Name: name, Dir: filepath.Join(dir, name), Client: ports[2*i], Peer: ports[2*i+1]}
		c.members = append(c.members, m)

		file, err := os.Create(journalPath(m.Dir))
		if err != nil {
			return err
		}
		c.journals = append(c.journals, &journalReader{file: file, worker: i})
	}
	return nil
}

// launch starts the process of a member, and does not wait until it is ready.
func (c *cluster) launch(i int) (err error) {
	spec := harness.Spec{Kind: c.system, Node: i, Members: c.members, Profile: c.profile}
	if i >= workers {
		spec = harness.Spec{Kind: "etcd-server", Node: i - workers, Members: c.members[workers:]}
	}

	c.processes[i], err = c.supervisor.StartProgram(c.program, c.members[i].Name, spec)
	return err
}

// close kills all processes.
func (c *cluster) close() {
	for _, p := range c.processes {
		if p != nil {
			c.supervisor.Kill(p)
		}
	}
	for _, j := range c.journals {
		j.file.Close()
	}
}

// call runs a job in a worker.
func (c *cluster) call(worker int, method string, job, result any) error {
	return c.processes[worker].Call(harness.StartTimeout, method, job, result)
}

// work makes workers take shards.
func (c *cluster) work(these workerSet) error {
	c.working |= these
	c.job.Shards = len(c.owners.claims)
	return each(these, func(w int) error { return c.call(w, "work", c.job, nil) })
}

// each calls do for each of the workers, all at the same time.
func each(these workerSet, do func(worker int) error) error {
	return harness.Parallel(workers, workers, func(_, w int) error {
		if these&(1<<w) == 0 {
			return nil
		}
		return do(w)
	})
}

// note adds a record of the benchmark, after those that the workers have written.
func (c *cluster) note(k kind, worker int, at time.Time) error {
	err := c.read()
	c.add(record{at: at, kind: k, worker: worker})
	return err
}

func (c *cluster) add(r record) {
	c.owners.apply(r)
	c.records = append(c.records, r)
	if r.kind != callFailed {
		c.changed = time.Now()
	}
}

// read adds the new records of all journals.
func (c *cluster) read() error {
	for _, j := range c.journals {
		records, err := j.next()
		if err != nil {
			return err
		}
		for _, r := range records {
			c.add(r)
		}
	}
	return nil
}

// settle waits until each shard has one owner, each working worker has its share, and nothing
// moves. Only kith promises equal shares; for the others one shard is enough.
func (c *cluster) settle() error {
	var fewest, most int
	for began := time.Now(); time.Since(began) < settleTimeout; time.Sleep(4 * harness.PollInterval) {
		if err := c.read(); err != nil {
			return err
		}
		if time.Since(c.changed) < quiet || !c.owners.unique() {
			continue
		}

		fewest, most = c.owners.extremes(c.working)
		if fewest > 0 && (c.system != "kith" || most-fewest <= 1) {
			return nil
		}
	}
	return fmt.Errorf("%s: the shards have not settled within %v (each has one owner: %t; %d to %d for each worker)",
		c.system, settleTimeout, c.owners.unique(), fewest, most)
}

// kill kills a worker with SIGKILL.
func (c *cluster) kill(worker int) error {
	at := time.Now()
	c.supervisor.Kill(c.processes[worker])
	c.working &^= 1 << worker
	return c.note(killed, worker, at)
}

// stop stops a worker in an orderly way.
func (c *cluster) stop(worker int) error {
	c.supervisor.Stop(c.processes[worker], harness.StartTimeout)
	c.working &^= 1 << worker
	return c.note(killed, worker, time.Now())
}

// restart starts a worker that has ended, and makes it take shards.
func (c *cluster) restart(worker int) error {
	if err := c.launch(worker); err != nil {
		return err
	}
	if err := c.processes[worker].Ready(harness.StartTimeout); err != nil {
		return err
	}
	return c.work(1 << worker)
}

// pause stops a worker with SIGSTOP.
func (c *cluster) pause(worker int) error {
	at := time.Now()
	c.working &^= 1 << worker
	return errors.Join(syscall.Kill(c.processes[worker].PID(), syscall.SIGSTOP), c.note(paused, worker, at))
}

// resume continues a paused worker.
func (c *cluster) resume(worker int) error {
	at := time.Now()
	c.working |= 1 << worker
	return errors.Join(syscall.Kill(c.processes[worker].PID(), syscall.SIGCONT), c.note(continued, worker, at))
}

// victim returns the n-th worker that is not the Raft leader.
func (c *cluster) victim(n int) (int, error) {
	leader := -1
	if c.system == "kith" {
		if err := c.call(0, "raft leader", leaderJob{}, &leader); err != nil {
			return 0, err
		}
	}

	others := slices.DeleteFunc([]int{1, 2, 3, 4, 5, 0}, func(w int) bool { return w == leader })
	return others[n%len(others)], nil
}
