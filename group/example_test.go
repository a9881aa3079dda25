package group_test

import (
	"context"
	"fmt"
	"sync"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/kv"
)

// startExample stands for kith.Start on several machines.
func startExample(nodes int) (all []*replicatest.Node, stop func()) {
	c := replicatest.New(nil)
	for range nodes {
		all = append(all, c.Join())
	}
	return all, func() {
		for _, n := range all {
			n.Close()
		}
	}
}

// A service runs on one node. When that node fails, the next member takes over.
func ExampleGroup_Lead() {
	nodes, stop := startExample(2)
	defer stop()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	serving := make(chan string)
	var wg sync.WaitGroup
	for _, node := range nodes {
		wg.Go(func() {
			err := node.Group("db").Lead(ctx, 1, func(ctx context.Context) error {
				select {
				case serving <- node.Name:
				case <-ctx.Done():
					return context.Cause(ctx)
				}
				// The write fails if the position is lost, however late this process is.
				_, err := node.KV().Set(ctx, "db/master", []byte(node.Name), kv.IfHeld(group.MemberOf(ctx)))
				if err != nil {
					return err
				}
				<-ctx.Done() // serve
				return context.Cause(ctx)
			})
			if ctx.Err() == nil { // otherwise err is the result of the function
				fmt.Println(err)
			}
		})
	}
	first := <-serving
	for _, node := range nodes {
		if node.Name == first { // it fails: its session with the cluster ends
			node.Cluster().End(node.SessionID())
		}
	}
	second := <-serving
	fmt.Println("another one:", first != second)
	cancel()
	wg.Wait()
	// Output: another one: true
}

// Three of five nodes serve. When one leaves, the next member replaces it.
func ExampleMember_Wait() {
	nodes, stop := startExample(5)
	defer stop()
	ctx := context.Background()

	var joined []*group.Member
	for _, node := range nodes {
		member, err := node.Group("api").Join(ctx, group.Data([]byte("http://"+node.Name)))
		if err != nil {
			fmt.Println(err)
			return
		}
		joined = append(joined, member)
	}
	serve := func() {
		for _, member := range joined {
			if member.Leading(3) {
				fmt.Print(member.Name(), " ")
			}
		}
		fmt.Println("serve")
	}
	serve()
	if err := joined[1].Leave(ctx); err != nil {
		fmt.Println(err)
		return
	}
	if err := joined[3].Wait(ctx, 3); err != nil {
		fmt.Println(err)
		return
	}
	serve()
	// Output:
	// alpha bravo charlie serve
	// alpha charlie delta serve
}

// Every node can watch the members of a group and its leader.
func ExampleGroup_Watch() {
	nodes, stop := startExample(2)
	defer stop()
	ctx := context.Background()
	member, err := nodes[0].Group("db").Join(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	if _, err := nodes[1].Group("db").Join(ctx, group.Data([]byte("10.0.0.2:5432"))); err != nil {
		fmt.Println(err)
		return
	}
	for view, err := range nodes[1].Group("db").Watch(ctx) {
		if err != nil {
			fmt.Println(err)
			return
		}
		leader := view.Members[0]
		fmt.Printf("led by %s, %q, of %d\n", leader.Name, leader.Data, len(view.Members))
		if leader.Name == "bravo" {
			break
		}
		if err := member.Leave(ctx); err != nil { // the leader leaves
			fmt.Println(err)
			return
		}
	}
	// Output:
	// led by alpha, "", of 2
	// led by bravo, "10.0.0.2:5432", of 1
}
