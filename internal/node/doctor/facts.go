package doctor

import (
	"net/netip"
	"slices"

	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
)

// consensusFacts returns the facts that can impair a node. Unlike the others, they need neither the
// state nor code of the program, so a probe gets them even from a node that hangs.
func (m *Monitor) consensusFacts() *health.Node {
	raft := m.Raft.Status()
	return &health.Node{
		Checkup:     m.diskFacts(&raft),
		StuckTo:     m.stuckWrites.to(),
		JustStarted: m.Raft.HasJustStarted(),
	}
}

// facts returns what the node knows at this moment. It does not block.
func (m *Monitor) facts() *health.Node {
	f := m.consensusFacts()
	f.Status = m.identity()
	f.Status.Backup, f.MakesBackups = m.Backups.Status(), m.MakesBackups
	f.Locations = m.Locations
	f.ElectionTimeout, f.SessionTTL, f.LongestSessionTTL = m.ElectionTimeout, m.SessionTTL, m.LongestSessionTTL
	f.Log, f.DNS, f.Problems = m.Log(), m.DNS(), m.Problems.Report()
	f.Followed = m.Followed.Report()
	f.Load, f.LastingDelay = m.load.get(), m.delay.lasting(m.Late.Delay())
	f.Stragglers, f.Join = m.Stragglers.Overdue(), m.Raft.JoinWarnings()
	f.UnreachableHolders, f.Vacancies = m.forwarding.unreachable(), m.vacancies.lasting()
	f.Awaited, f.Stopping = m.Awaited()
	f.RestlessKeys = m.Shards.RestlessKeys()
	f.Drain, _ = m.Duties.Drain.Status()
	f.RemovalWitness = m.Raft.RemovalWitness()
	f.Unmet = m.Conditions.failures()
	if jobs := m.jobs.Load(); jobs != nil {
		f.Jobs = *jobs
	}
	if queues := m.queues.Load(); queues != nil {
		f.Queues = *queues
	}
	if err := m.Ended(); err != nil {
		f.Ended = err.Error()
	}

	list, members := m.List.Get(), m.Gossip.Members()
	m.describePeersList(f, list)
	countMembers(&f.Status, members)
	f.Live = livePeers(list, members)
	f.Hosts = hostsOf(health.Voters(f.Consensus), members)
	f.Missing = withoutRunning(missingPeers(list, members, m.Gossip.SeedPeers()), f.Consensus, &m.Greetings)
	for i, p := range f.Missing {
		f.Missing[i].Changed = m.hasChanged(list, p.Name)
		f.Status.Missing = append(f.Status.Missing, p.MissingPeer)
	}

	// Both fail while there is no state, and other facts say why.
	f.Shards, _ = m.Shards.TroubledSets()
	_ = m.Raft.View(func(machine *state.Machine) {
		usage := machine.Usage()
		f.StateLimit, f.LockLimit = uint64(usage.KeysQuota), uint64(usage.OtherQuota)
		f.LockBytes = uint64(machine.Size() - usage.Keys)
		f.EventBytes = f.LockBytes - uint64(usage.Other)
		f.Status.Drains = draining.All(machine)
		f.SilentHolders = silentHolders(machine, f.Consensus, members)
	})
	return f
}

// identity returns the fields of the status that say which node this is.
func (m *Monitor) identity() kithtype.Status {
	e := m.Endpoint
	zone, _ := m.Gossip.Zone(e.Self.Name)
	return kithtype.Status{
		Name:        e.Self.Name,
		PID:         e.Self.PID,
		Zone:        zone,
		Cluster:     e.Cluster,
		Version:     m.Version,
		Incarnation: e.ID,
		Started:     e.ID.Started(),
		ControlAddr: m.Link.Addr(),
		Dir:         m.Dir,
		Encrypted:   !e.Key.IsZero(),
		Observer:    m.Observer,
	}
}

// countMembers sets the number of members in each state.
func countMembers(s *kithtype.Status, members []membership.Member) {
	for _, m := range members {
		switch m.Status {
		case membership.StatusAlive:
			s.Alive++
			if m.Observer {
				s.Observers++
			}
		case membership.StatusLeaving:
			s.Leaving++
		case membership.StatusLeft:
			s.Left++
		case membership.StatusFailed:
			s.Failed++
		}

		if m.Unreachable {
			s.Unreachable++
		}
	}
}

// hostsOf returns the IP addresses of the members with these names.
func hostsOf(names []string, members []membership.Member) map[string]netip.Addr {
	hosts := make(map[string]netip.Addr, len(names))
	for _, m := range members {
		if slices.Contains(names, m.Name) {
			hosts[m.Name] = m.Addr.Addr()
		}
	}
	return hosts
}
