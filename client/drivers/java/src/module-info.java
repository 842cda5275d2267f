/** The Java client of Domicile. Start with {@link domicile.Client}. */
module domicile {
    exports domicile;
}
