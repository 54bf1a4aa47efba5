package tenant

// TagOf returns the tag of a known tenant.
func (f *Fair) TagOf(key uint64) uint64 { return f.tags.Find(key).Value.Load() }
