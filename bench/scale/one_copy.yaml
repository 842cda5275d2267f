# The policy of the `node` part.
policies:
  single: { store_in: ["*"], copies: 1 }
bindings:
  "": single
