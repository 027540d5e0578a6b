package main

// chanceOfSum returns the probability that the differences add up to at least their sum if a fair coin decides the sign
// of each. With equal builds, each paired difference is as likely as its negative, so this is an exact one-sided p-value
// (the paired permutation test). It assumes nothing else about the distribution of the results.
func chanceOfSum(differences []int) (p float64) {
	// chances[k] is the probability that the differences that the coin makes positive add up to k.
	chances, observed := []float64{1}, 0
	for _, d := range differences {
		if d == 0 {
			continue
		}
		size := max(d, -d)
		observed += max(d, 0)
		next := make([]float64, len(chances)+size)
		for k, chance := range chances {
			next[k] += chance / 2
			next[k+size] += chance / 2
		}
		chances = next
	}
	for _, chance := range chances[observed:] {
		p += chance
	}
	return p
}

func sum(values []int) (total int) {
	for _, v := range values {
		total += v
	}
	return total
}
