package lite

import "errors"

// syncFS is not called, because files give no descriptor on this system.
func syncFS(int) error { return errors.ErrUnsupported }
