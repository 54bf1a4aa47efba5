package engine

// Kind identifies the type of an event. It is part of World.Hash.
type Kind uint8

const (
	packetArrival Kind = iota // a packet reaches a host
	pushPull                  // a host starts a push/pull exchange with a peer
	stateArrival              // the state from a push/pull exchange reaches a host
	timerWakeup               // the timer of a host's loop fires
	requestGroup              // a group of requests reaches a host
	// Custom is the first Kind value that callers of [World.At] may use for their own events.
	Custom
)

type event struct {
	at       int64  // ns of true time
	serial   uint64 // orders events with the same timestamp
	data     []byte
	do       func()
	gen      uint32 // for a wake-up: the value of Host.wakeGen when it was scheduled
	from, to int16
	kind     Kind
}

func (e *event) before(o *event) bool {
	return e.at < o.at || e.at == o.at && e.serial < o.serial
}

// queue is a 4-ary heap, which has fewer levels and cache misses than a binary one.
type queue struct {
	heap   []event
	serial uint64
}

// add inserts an event. Events with the same timestamp run in the order in which they were added.
func (q *queue) add(e event) {
	q.serial++
	e.serial = q.serial
	q.heap = append(q.heap, e)
	i := len(q.heap) - 1
	for i > 0 {
		up := (i - 1) / 4
		if !e.before(&q.heap[up]) {
			break
		}
		q.heap[i] = q.heap[up]
		i = up
	}
	q.heap[i] = e
}

// next removes and returns the earliest event. The queue must not be empty.
func (q *queue) next() event {
	first := q.heap[0]
	n := len(q.heap) - 1
	e := q.heap[n]
	q.heap[n] = event{}
	q.heap = q.heap[:n]
	if n == 0 {
		return first
	}
	i := 0
	for {
		least := -1
		for c := 4*i + 1; c < min(4*i+5, n); c++ {
			if least < 0 || q.heap[c].before(&q.heap[least]) {
				least = c
			}
		}
		if least < 0 || !q.heap[least].before(&e) {
			break
		}
		q.heap[i] = q.heap[least]
		i = least
	}
	q.heap[i] = e
	return first
}
