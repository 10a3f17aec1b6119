package puts

import (
	"strconv"
	"strings"
)

// All callers share so many keys, whose values have this size.
const keys, valueSize = 1000, 200

// Caller returns what the caller with this number does again and again: it puts the next key.
func Caller(number int, put func(key, value string) error) func() error {
	next, value := number*keys/64, strings.Repeat("v", valueSize)
	return func() error {
		next++
		return put(strconv.Itoa(next%keys), value)
	}
}
