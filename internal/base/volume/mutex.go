package volume

import "sync"

// Mutex is a lock that may be held while waiting for a [Lane]. A goroutine that waits for a sync.Mutex
// stops the virtual time of testing/synctest, in which the holder's deadline would then never come.
// The zero value is unlocked.
type Mutex struct {
	mu       sync.Mutex
	unlocked sync.Cond
	held     bool
}

// Lock waits until the mutex is free, and takes it.
func (m *Mutex) Lock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unlocked.L == nil {
		m.unlocked.L = &m.mu
	}
	for m.held {
		m.unlocked.Wait()
	}
	m.held = true
}

// Unlock frees the mutex.
func (m *Mutex) Unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held = false
	m.unlocked.Signal()
}
