# Leaders that follow their writers between two of three regions, leaders that have their place, and the default.
policies:
  follow: { store_in: ["*"], copies: 3, spread: region, lead_in: [us, ap], follow: true, read_from: ["*"], write_from: ["*"] }
  home: { store_in: ["*"], copies: 3, spread: region, lead_in: [ap, us], read_from: ["*"], write_from: ["*"] }
  plain: { store_in: ["*"], spread: region }
bindings:
  "": follow
  "home/": home
