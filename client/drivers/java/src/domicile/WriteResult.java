package domicile;

/**
 * An applied write.
 *
 * @param version the new version, an unsigned number
 * @param degraded whether only one copy and a witness acknowledged it
 * @param servedBy the node that replied, such as {@code eu/ie/eu-west-1/a/n1}
 */
public record WriteResult(long version, boolean degraded, String servedBy) { }
