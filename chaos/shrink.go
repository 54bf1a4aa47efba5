package chaos

// Shrink removes elements from a copy of items as long as the list keeps failing. It calls
// fails, which must accept any subsequence, at most tries times. Given enough tries, no single
// element can be removed from the result.
//
// The method is delta debugging (Zeller and Hildebrandt, Simplifying and Isolating
// Failure-Inducing Input) with complements only: it leaves out smaller and smaller chunks.
func Shrink[T any](items []T, tries int, fails func([]T) bool) []T {
	list := append([]T(nil), items...)
	without := make([]T, 0, len(list))
	for size := (len(list) + 1) / 2; size > 0 && tries > 0; {
		removed := false
		// Remove chunks from the end first, because few other elements depend on late ones.
		for end := len(list); end > 0 && tries > 0; end -= size {
			start := max(0, end-size)
			without = append(append(without[:0], list[:start]...), list[end:]...)
			tries--
			if fails(without) {
				list, without = without, list
				removed = true
			}
		}
		if size > 1 {
			size = (size + 1) / 2
		} else if !removed {
			break
		}
	}
	return list
}
