package listing_test

import (
	"testing"

	"github.com/kith-go/kith/internal/testutil/leak"
)

func TestMain(m *testing.M) { leak.Main(m) }
