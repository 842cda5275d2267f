package domicile;

/** A subject's name, and the policy that is its home. */
public record Located(Bytes subject, String home) { }
