# Leaders are in different regions, so a rebind from source to target crosses the WAN.
x-open: &open { store_in: ["*"], copies: 3, spread: region, read_from: ["*"], write_from: ["*"] }
policies:
  source: { <<: *open, lead_in: [eu/ie/eu-west-1, "*"] }
  target: { <<: *open, lead_in: [us/us-east-1, "*"] }
bindings:
  "": source
