package keyed

// install assigns a bucket with the initial tokens to a new key. It returns nil if it loses a race.
func (t *Table) install(key uint64, c Terms) *Bucket {
	s, at := t.locate(key)
	b, old := s.victim(at, c)
	if b == nil || !b.key.CompareAndSwap(old, busy) {
		return nil
	}
	// The bucket now matches no key. A goroutine that looked it up earlier will see that used or
	// key has changed, and will not charge it.
	b.used.Store(c.Credit - c.first())
	b.offered.Store(c.Credit - c.first())
	b.key.Store(key)
	if old != 0 {
		t.evicted.Add(1)
	}
	return s.dedupe(key, at)
}

// victim chooses the bucket for a new key, and returns it with its current key: a free bucket, or
// else the one that has been idle for longest. It returns nil if all buckets are being reassigned.
func (s *set) victim(at int, c Terms) (victim *Bucket, key uint64) {
	var maximum uint64
	for i := range ways {
		b := &s[(at+i)%ways]
		k := b.key.Load()
		switch idle := c.idle(b.used.Load()); {
		case k == 0:
			return b, 0
		case k == busy:
		case victim == nil || idle > maximum:
			victim = b
			key = k
			maximum = idle
		}
	}
	return victim, key
}

// dedupe returns a key's first bucket in probe order, and frees any other buckets of that key. If
// two goroutines insert a key concurrently, at least the later one sees both buckets. Each
// goroutine keeps the first bucket, which is the one that lookups find.
func (s *set) dedupe(key uint64, at int) (first *Bucket) {
	for i := range ways {
		b := &s[(at+i)%ways]
		switch {
		case b.key.Load() != key:
		case first == nil:
			first = b
		default:
			b.key.CompareAndSwap(key, 0)
		}
	}
	return first
}
