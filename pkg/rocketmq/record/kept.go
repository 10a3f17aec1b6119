package record

// KeptPrefix goes before the name of a property that would make a retry or a dead letter wait, or a half message once
// more, and that its consumer must still see. The proxy takes it off.
const KeptPrefix = "TANDEM_KEPT_"

// Keep adds those properties of an original to its copy that need KeptPrefix. Both may be the same map.
func Keep(copied, original map[string]string) {
	for _, name := range [...]string{
		PropertyTransactionMessage, // clients give a message its transaction id by it
		PropertyTimerDelaySec, PropertyTimerDelayMs, PropertyTimerDeliverMs, "TIMER_OUT_MS",
	} {
		if value := original[name]; value != "" {
			copied[KeptPrefix+name] = value
		}
	}
}
