package coordinator

import (
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
)

// receiptVerifier numbers the deliveries of a session, and knows which receipt handles count in it.
type receiptVerifier struct {
	// The maps are by epoch, and do not change once the session serves.
	issuers             map[int64]snapshot.ReceiptIssuer
	issuersNotInHistory map[int64]snapshot.ReceiptIssuer // the issuers that the epoch history lacks

	lastDeliveryID atomic.Uint64 // the number of the last delivery
}

func (rs *receiptVerifier) nextDeliveryID() uint64 { return rs.lastDeliveryID.Add(1) }

// verify parses a handle, and checks that it was made in an epoch of this broker.
func (rs *receiptVerifier) verify(handle string) (receipt.Receipt, error) {
	r, err := receipt.Parse(handle)
	switch by, known := rs.issuers[r.Epoch]; {
	case err != nil:
		return r, err
	case !known:
		return r, errLostEpoch
	case !r.SealedBy(by.SigningKey) || !isValidLiteReceipt(&r):
		return r, errForeign
	}
	return r, nil
}

// verifyInLog is verify that also checks that the log still has the message.
func (rs *receiptVerifier) verifyInLog(handle string) (receipt.Receipt, error) {
	r, err := rs.verify(handle)
	if err == nil && r.Position >= rs.issuers[r.Epoch].SharedLogEnd {
		return r, errTruncated
	}
	return r, err
}
