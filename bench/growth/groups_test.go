package growth

import (
	"github.com/kith-go/kith/group"
)

var groups = []operation{
	{
		name:  "groups: n members `Join` and `Wait` to lead",
		usual: 100,
		run: func(r *trial) {
			r.each(func(i int) { r.check(r.join(i).Wait(r.ctx, r.n)) })
		},
	},
	{
		name:  "groups: n members `Update` and `Leave`, newest first",
		usual: 100,
		run: func(r *trial) {
			members := r.joinAll()
			r.each(func(i int) {
				member := members[r.n-1-i]
				r.check(member.Update(r.ctx, value))
				r.check(member.Leave(r.ctx))
			})
		},
	},
	{
		name:  "groups: `Members` lists n",
		usual: 30,
		run: func(r *trial) {
			r.joinAll()
			r.measure(r.n, func() { r.ok(r.node.Group("group").Members(r.ctx)) })
		},
	},
	{
		name:  "groups: one `Leader` among n members",
		usual: 30,
		run: func(r *trial) {
			r.joinAll()
			r.probe(func(int) { r.ok(r.node.Group("group").Leader(r.ctx)) })
		},
	},
	{
		name:  "groups: `Watch` sees one change among n members",
		usual: 10,
		cause: "Each view is a copy of all members, which the reader owns.",
		run: func(r *trial) {
			member := r.joinAll()[0]
			r.background.Go(func() {
				for _, err := range r.node.Group("group").Watch(r.ctx) {
					r.check(err)
				}
			})
			r.probe(func(int) { r.check(member.Update(r.ctx, value)) })
		},
	},
}

func (r *trial) join(i int) *group.Member {
	member, err := r.node.Group("group").Join(r.ctx, group.Name(name(i)))
	r.check(err)
	return member
}

func (r *trial) joinAll() []*group.Member {
	members := make([]*group.Member, r.n)
	r.concurrently(r.n, func(i int) { members[i] = r.join(i) })
	return members
}
