package litehome

import (
	"context"
	"slices"

	"github.com/cespare/xxhash/v2"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

// Inventory is the lite topics that a parent had in one broker group at some time. It takes eight bytes for each.
type Inventory struct {
	// HasNamesHashedElsewhere says that the hash of some of the names leads to another broker group.
	HasNamesHashedElsewhere bool

	nameHashes []uint64 // They are sorted.
}

// FetchInventory lists the lite topics of a parent at a storage.
func FetchInventory(
	ctx context.Context, storages *client.Client, address, parent string, isDisplaced func(queue string) bool,
) (Inventory, error) {
	node, err := storageClientAt(storages, address)
	if err != nil {
		return Inventory{}, err
	}
	var hashes []uint64
	hasDisplaced := false
	for token := ""; ; {
		page, err := node.ListQueues(ctx, &storagev1.ListQueuesRequest{LiteParent: parent, PageToken: token})
		if err != nil {
			return Inventory{}, err
		}
		for _, q := range page.GetQueues() {
			hashes = append(hashes, xxhash.Sum64String(q.GetTopic()))
			hasDisplaced = hasDisplaced || isDisplaced(q.GetTopic())
		}
		if token = page.GetNextPageToken(); token == "" {
			slices.Sort(hashes)
			return Inventory{hasDisplaced, slices.Clone(hashes)}, nil
		}
	}
}

// Has reports whether the inventory has the queue of a lite topic.
func (c Inventory) Has(queue string) bool {
	_, found := slices.BinarySearch(c.nameHashes, xxhash.Sum64String(queue))
	return found
}
