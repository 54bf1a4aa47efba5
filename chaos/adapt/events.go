package main

import "container/heap"

type event struct {
	at float64
	do func()
}

// events is a min-heap ordered by time.
type events []event

func (e events) Len() int           { return len(e) }
func (e events) Less(i, j int) bool { return e[i].at < e[j].at }
func (e events) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)        { *e = append(*e, x.(event)) }

func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

// at schedules do for time t. It avoids heap.Push, which would allocate.
func (w *world) at(t float64, do func()) {
	w.events = append(w.events, event{t, do})
	heap.Fix(&w.events, len(w.events)-1)
}

func (w *world) every(first, period float64, do func()) {
	var again func()
	again = func() {
		do()
		w.at(w.now+period, again)
	}
	w.at(first, again)
}
