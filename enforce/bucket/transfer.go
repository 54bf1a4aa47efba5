package bucket

// Transfer is enforce.Limiter.Transfer.
func (g *Group) Transfer(now int64, class int, units int64) bool {
	v := g.At(now)
	own, all := &v.s.lines[1+class], &v.s.lines[0]
	if units >= 0 {
		if v.Size(class) < units*Unit {
			return false
		}
		lacks := func(k int) int64 { return min(max(units*Unit-v.Tokens(k), 0), units*Unit) }
		own.force(&g.spent[1+class], v.dt(), -lacks(class))
		all.force(&g.spent[0], v.dt(), -lacks(Budget))
		g.changes.Add(1)
		return true
	}
	need := uint64(-units * Unit)
	if !take(&g.spent[1+class].used, own, v.dt(), need, 0) {
		return false
	}
	if !take(&g.spent[0].used, all, v.dt(), need, 0) {
		g.untake(1+class, need)
		return false
	}
	return true
}
