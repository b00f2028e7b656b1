//go:build !unix

package holdfast

func descriptorLimit() int { return descriptorsMax }
