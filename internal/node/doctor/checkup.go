package doctor

import (
	"context"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/transport"
)

const (
	// probeLimit bounds all probes of a checkup, so that it arrives before its caller gives up.
	probeLimit = 6 * time.Second
	// readyLimit is how long a checkup waits for a read, the disk, and the conditions of the program.
	readyLimit = 3 * time.Second
)

// Checkup examines the node, and tries the ports of its peers. It blocks until that is done, for
// probeLimit at most, or until ctx ends.
func (m *Monitor) Checkup(ctx context.Context) kithtype.Checkup {
	f := m.facts()
	ctx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()

	var probes sync.WaitGroup
	probes.Go(func() { m.probeFiles(ctx, f) })
	probes.Go(func() { m.probeReadiness(ctx, f) })
	probes.Go(func() { f.Probes.Join = m.Raft.CheckJoinAddrs(ctx) })
	prober := m.prober(f.Consensus)
	f.Peers = prober.Peers(ctx, prober.Tried())
	probes.Wait()

	f.List.Own = m.bootstrapNames()
	f.OpenFiles, f.MaxFiles = host.Descriptors()
	if !m.Host.Simulated {
		f.MemoryLimit, f.MemoryCollected = MemoryLimit()
	}

	f.Time = m.Host.Now()
	return judge(f)
}

// fileCheckup is the part of a checkup that needs the disk.
type fileCheckup struct {
	key, warnings []string
	diskFree      int64 // -1 if it is unknown
}

// probeFiles examines the node's files. It gives up after seconds, as on a disk that hangs.
func (m *Monitor) probeFiles(ctx context.Context, f *health.Node) {
	// A caller that is in a hurry proves nothing about the disk.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readyLimit)
	defer cancel()

	files, err := m.files.Do(ctx, func() (fileCheckup, error) {
		c := fileCheckup{key: KeyFile(m.Endpoint.KeyFile(), m.Endpoint.Key), warnings: m.Warnings.Report(), diskFree: -1}
		if m.Dir != "" {
			if free, ok := host.FreeSpace(m.Dir); ok {
				c.diskFree = free
			}
		}
		return c, nil
	})

	f.Probes.Key = append(KeyRotation(m.Endpoint.Key), files.key...)
	if err != nil {
		f.Probes.FilesError = err.Error()
		return
	}
	f.Probes.Warnings, f.DiskFree = files.warnings, files.diskFree
}

// probeReadiness tries a read, and checks the conditions of the program.
func (m *Monitor) probeReadiness(ctx context.Context, f *health.Node) {
	probing, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()

	var checking sync.WaitGroup
	checking.Go(func() { m.Conditions.Unmet(probing) })
	late := f.Consensus.Leader != "" && f.Consensus.Problem == "" && m.Raft.Barrier(probing) != nil && probing.Err() != nil
	checking.Wait()

	f.Unmet = m.Conditions.failures()
	if late && ctx.Err() == nil { // otherwise the caller has not waited long enough
		f.Probes.ReadWait = readyLimit
	}
}

// CheckPeers tries the ports of the named nodes. It blocks until that is done or ctx ends.
func (m *Monitor) CheckPeers(ctx context.Context, names []string) []Peer {
	return m.prober(new(m.Raft.Status())).Peers(ctx, names)
}

func (m *Monitor) prober(raft *kithtype.ConsensusStatus) prober {
	p := prober{
		Name: m.Endpoint.Self.Name,
		Fleet: health.Fleet{
			List:       m.List.Get(),
			Members:    m.Gossip.Members(),
			Voters:     health.Voters(raft),
			Registered: raft.Observers,
		},
		Link:     m.Link,
		Network:  m.Network,
		Ping:     m.Gossip.Ping,
		Endpoint: func(name string) string { return m.Messages.Peer(name).Status().Endpoint },
	}

	if m.Messages.Port() != 0 {
		p.Request = func(ctx context.Context, name string) error {
			_, err := m.Messages.Request(ctx, name, transport.SubjectPing, nil)
			return err
		}
	}
	return p
}
