# No middleware of Traefik makes an ID or reads the clock. Traefik interprets this plugin and fetches nothing for it.
# If it does not load, only the routes that name it fail. Give a change a new name, which replaces the pods.
apiVersion: v1
kind: ConfigMap
metadata:
  name: request-headers-v1
  namespace: bko-apps-edge
data:
  .traefik.yml: |
    displayName: Request headers
    summary: Gives each request an ID and its time of arrival
    type: middleware
    import: shpyrd.io/requestheaders
    testData: {}
  plugin.go: |
    // Package requestheaders sets X-Request-Id and X-Request-Start as Heroku's router does.
    package requestheaders

    import (
      "context"
      "crypto/rand"
      "fmt"
      "net/http"
      "regexp"
      "strconv"
      "time"
    )

    var acceptable = regexp.MustCompile(`^[A-Za-z0-9+/=-]{20,200}$`)

    type Config struct{}

    func CreateConfig() *Config { return &Config{} }

    func New(_ context.Context, next http.Handler, _ *Config, _ string) (http.Handler, error) {
      return &handler{next: next}, nil
    }

    type handler struct{ next http.Handler }

    func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
      id := r.Header.Get("X-Request-Id")
      if !acceptable.MatchString(id) {
        id = uuid()
      }
      r.Header.Set("X-Request-Id", id)
      r.Header.Set("X-Request-Start", strconv.FormatInt(time.Now().UnixMilli(), 10))
      h.next.ServeHTTP(w, r)
    }

    func uuid() string {
      b := make([]byte, 16)
      rand.Read(b)
      b[6] = b[6]&0x0f | 0x40
      b[8] = b[8]&0x3f | 0x80
      return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
    }
