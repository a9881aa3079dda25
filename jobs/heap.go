package jobs

import "container/heap"

// element is what an ageHeap holds.
type element interface {
	// oldest returns the job by whose age the element is ordered.
	oldest() *waiter
	// position returns where the element keeps its position in the heap, from 1. Zero means none.
	position() *int
}

// ageHeap orders elements by the age of their jobs, and can remove any of them. The zero value is
// empty.
type ageHeap[T element] []T

func (h *ageHeap[T]) add(e T) { heap.Push(h, e) }

// remove does nothing if e is not in the heap.
func (h *ageHeap[T]) remove(e T) {
	if at := *e.position(); at > 0 {
		heap.Remove(h, at-1)
	}
}

func (h *ageHeap[T]) Len() int { return len(*h) }

func (h *ageHeap[T]) Less(i, j int) bool { return (*h)[i].oldest().isOlder((*h)[j].oldest()) }

func (h *ageHeap[T]) Swap(i, j int) {
	s := *h
	s[i], s[j] = s[j], s[i]
	*s[i].position(), *s[j].position() = i+1, j+1
}

func (h *ageHeap[T]) Push(e any) {
	*h = append(*h, e.(T))
	*e.(T).position() = len(*h)
}

func (h *ageHeap[T]) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	*e.position() = 0
	clear((*h)[last:])
	*h = (*h)[:last]
	return e
}
