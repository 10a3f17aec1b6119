package remoting

import (
	"fmt"
	"strconv"
)

// From 4.3.0 on, RocketMQ's MQVersion has two ordinals for each version x.y.z, of which the first is the snapshot's.
const ordinalOf430, numberOf430 = 273, 430

// VersionName returns the version for the ordinal in a request's header, such as 4.9.7 for 407. For an older version
// than 4.3.0 it returns the ordinal itself.
func VersionName(ordinal int32) string {
	if ordinal < ordinalOf430 {
		return strconv.Itoa(int(ordinal))
	}
	n := numberOf430 + (int(ordinal)-ordinalOf430+1)/2
	return fmt.Sprintf("%d.%d.%d", n/100, n/10%10, n%10)
}
